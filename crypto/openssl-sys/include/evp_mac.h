/* Implements the OpenSSL 3 EVP_MAC functions that SQLCipher uses on top of AWS-LC's HMAC. */
#ifndef VITALWARD_EVP_MAC_H
#define VITALWARD_EVP_MAC_H

#include <openssl/digest.h>
#include <openssl/hmac.h>
#include <string.h>

typedef struct {
  const char *key;
  unsigned data_type;
  void *data;
  size_t data_size;
  size_t return_size;
} OSSL_PARAM;

#define OSSL_PARAM_UTF8_STRING 4
#define OSSL_PARAM_END {NULL, 0, NULL, 0, 0}

typedef struct {
  int unused;
} EVP_MAC;
typedef HMAC_CTX EVP_MAC_CTX;

static inline EVP_MAC *EVP_MAC_fetch(void *library, const char *name, const char *properties) {
  static EVP_MAC hmac;
  (void)library;
  (void)properties;
  return strcmp(name, "HMAC") == 0 ? &hmac : NULL;
}

static inline void EVP_MAC_free(EVP_MAC *mac) { (void)mac; }

static inline EVP_MAC_CTX *EVP_MAC_CTX_new(EVP_MAC *mac) {
  (void)mac;
  return HMAC_CTX_new();
}

static inline void EVP_MAC_CTX_free(EVP_MAC_CTX *ctx) { HMAC_CTX_free(ctx); }

/* `params` names the digest and nothing else. */
static inline int EVP_MAC_init(EVP_MAC_CTX *ctx, const unsigned char *key, size_t key_len, const OSSL_PARAM params[]) {
  const EVP_MD *digest = EVP_get_digestbyname((const char *)params[0].data);
  return digest != NULL && HMAC_Init_ex(ctx, key, key_len, digest, NULL);
}

static inline int EVP_MAC_update(EVP_MAC_CTX *ctx, const unsigned char *data, size_t len) {
  return HMAC_Update(ctx, data, len);
}

/* If `out` is null, returns only the length of the MAC. */
static inline int EVP_MAC_final(EVP_MAC_CTX *ctx, unsigned char *out, size_t *out_len, size_t out_size) {
  unsigned len = (unsigned)HMAC_size(ctx);
  *out_len = len;
  if (out == NULL) {
    return 1;
  }
  return out_size >= len && HMAC_Final(ctx, out, &len);
}

#endif
