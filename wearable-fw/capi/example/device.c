/*
 * A whole device in C: pairs with a code, sends ten SIMULATED samples, waits until the gateway has them, ends.
 *
 *   device [--forever | --ecg] ADDRESS PORT FILE [CODE]
 *
 * FILE is its storage and its identity, made at the first start. CODE is what `gateway pair --wearable` shows; a device that
 * is paired needs none. One line for each event; ends with 0 when everything is acknowledged. With --forever it measures as
 * often as its gateway wants until Ctrl-C, as a real device does: `maker check-device` needs that.
 * --ecg also runs until Ctrl-C, and has the library analyse a SIMULATED ECG that turns into ventricular flutter after 12 s.
 *
 *   cargo build --release -p wearable-capi
 *   gcc -std=c11 -Wall -Wextra -Iwearable-fw/capi/include wearable-fw/capi/example/device.c \
 *       target/release/libvitalward_device.a -lpthread -ldl -lm -o device
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "vitalward_device.h"

#define SAMPLES 10
#define PAGES 16
#define STRIP_PAGES 16
#define ECG_HZ 250
#define IDENTITY 48        /* Bytes of UUID and storage key, in front of the pages. */
#define LIMIT_MS 60000     /* Without --forever it gives up then. */
#define LISTEN_MS 20       /* Longest sleep. */

static void fail(const char *what) {
    fprintf(stderr, "device: %s: %s\n", what, errno ? strerror(errno) : "not possible");
    exit(1);
}

static void check(int32_t result, const char *what) {
    if (result < 0) {
        fprintf(stderr, "device: %s: error %d\n", what, (int)result);
        exit(1);
    }
}

/* Goes on while the machine sleeps; without it this is only right on a machine that never does. */
#ifndef CLOCK_BOOTTIME
#define CLOCK_BOOTTIME CLOCK_MONOTONIC
#endif

static uint64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* The storage: a file that behaves like a flash chip. */

static int file_read(void *context, uint32_t offset, uint8_t *bytes, size_t length) {
    return pread(*(int *)context, bytes, length, (off_t)offset + IDENTITY) == (ssize_t)length ? 0 : -1;
}

static int file_write(void *context, uint32_t offset, const uint8_t *bytes, size_t length) {
    uint8_t old[VW_PAGE];
    if (length > sizeof old || file_read(context, offset, old, length) != 0)
        return -1;
    for (size_t i = 0; i < length; i++)
        old[i] &= bytes[i];
    if (pwrite(*(int *)context, old, length, (off_t)offset + IDENTITY) != (ssize_t)length)
        return -1;
    return fdatasync(*(int *)context);
}

static int file_erase(void *context, uint32_t offset) {
    uint8_t ones[VW_PAGE];
    memset(ones, 0xff, sizeof ones);
    if (pwrite(*(int *)context, ones, sizeof ones, (off_t)offset + IDENTITY) != (ssize_t)sizeof ones)
        return -1;
    return fdatasync(*(int *)context);
}

static int system_random(void *context, uint8_t *bytes, size_t length) {
    (void)context;
    while (length > 0) {
        ssize_t got = getrandom(bytes, length, 0);
        if (got < 0)
            return -1;
        bytes += got;
        length -= (size_t)got;
    }
    return 0;
}

/* Opens the file; makes identity and empty pages at the first start. A chip has its key in its own key store. */
static int open_storage(const char *path, vw_config *config) {
    int file = open(path, O_RDWR | O_CREAT, 0600);
    static const uint8_t none[IDENTITY];
    uint8_t identity[IDENTITY];
    if (file < 0)
        fail(path);
    /* Nothing but zeros: a first start that was cut off. */
    if (pread(file, identity, IDENTITY, 0) != IDENTITY || memcmp(identity, none, IDENTITY) == 0) {
        if (system_random(NULL, identity, IDENTITY) != 0)
            fail("getrandom");
        identity[6] = (uint8_t)((identity[6] & 0x0f) | 0x40); /* a version 4 UUID */
        identity[8] = (uint8_t)((identity[8] & 0x3f) | 0x80);
        for (uint32_t page = 0; page < PAGES; page++)
            if (file_erase(&file, page * VW_PAGE) != 0)
                fail(path);
        if (pwrite(file, identity, IDENTITY, 0) != IDENTITY || fdatasync(file) != 0)
            fail(path);
    }
    for (off_t page = (lseek(file, 0, SEEK_END) - IDENTITY) / VW_PAGE; page < PAGES + STRIP_PAGES; page++)
        if (file_erase(&file, (uint32_t)page * VW_PAGE) != 0)
            fail(path);
    memcpy(config->device_id, identity, 16);
    memcpy(config->storage_key, identity + 16, 32);
    return file;
}

static int dial(const char *address, const char *port) {
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(port))};
    int wire = socket(AF_INET, SOCK_STREAM, 0);
    if (wire < 0 || inet_pton(AF_INET, address, &to.sin_addr) != 1)
        fail(address);
    if (connect(wire, (struct sockaddr *)&to, sizeof to) == 0)
        return wire;
    close(wire);
    return -1;
}

/* Sends everything there is; 0 if the connection holds. */
static int send_all(vw_device *device, int wire) {
    uint8_t buffer[1024];
    size_t count;
    for (;;) {
        check(vw_device_send(device, buffer, sizeof buffer, &count), "vw_device_send");
        if (count == 0)
            return 0;
        for (size_t sent = 0; sent < count;) {
            ssize_t now = send(wire, buffer + sent, count - sent, MSG_NOSIGNAL);
            if (now <= 0)
                return -1;
            sent += (size_t)now;
        }
    }
}

/* An event as a line for people. */
static void tell(const vw_event *event) {
    const unsigned long long number = event->number;
    const char *text = event->text;
    switch (event->kind) {
    case VW_EVENT_MODE: printf("state: %s\n", text); break;
    case VW_EVENT_CODE: break; /* Its own, to be shown by a device that is given none. */
    case VW_EVENT_GRANTED: printf("gateway %s took the code\n", text); break;
    case VW_EVENT_BOUND: printf("paired with %s\n", text); break;
    case VW_EVENT_SESSION: printf("logged in at %s\n", text); break;
    case VW_EVENT_ACKNOWLEDGED: printf("acknowledged up to sample %llu\n", number); break;
    case VW_EVENT_LOST: printf("%llu samples are lost: %s\n", number, text); break;
    case VW_EVENT_DISCONNECTED: printf("disconnected: %s\n", text); break;
    case VW_EVENT_SETTINGS: printf("the gateway wants a sample every %llu ms\n", number); break;
    case VW_EVENT_MISSED: printf("%llu events were not read in time\n", number); break;
    case VW_EVENT_RESET: puts("the factory reset is done"); break;
    default: puts(text);
    }
    fflush(stdout);
}

/* SIMULATED, microvolt: 75 narrow beats a minute, then a wave of 5 Hz. */
static int32_t ecg_at(double seconds) {
    const double from_beat = (fmod(seconds, 0.8) - 0.4) / 0.015;
    return (int32_t)(seconds < 12 ? 1000 * exp(-from_beat * from_beat) : 600 * sin(2 * M_PI * 5 * seconds));
}

/* Passes on the ECG that is due, a tenth of a second at a time, and ends each second. */
static void monitor(vw_device *device, uint64_t started) {
    static uint64_t taken;
    while ((taken + ECG_HZ / 10) * 1000 <= (now_ms() - started) * ECG_HZ) {
        int32_t microvolts[ECG_HZ / 10];
        for (size_t i = 0; i < ECG_HZ / 10; i++)
            microvolts[i] = ecg_at((double)taken++ / ECG_HZ);
        check(vw_device_signal(device, VW_SIGNAL_ECG, microvolts, ECG_HZ / 10, now_ms()), "vw_device_signal");
        const int32_t result = taken % ECG_HZ == 0 ? vw_device_measure(device, NULL, 0, now_ms()) : VW_OK;
        if (result != VW_E_UNPAIRED)
            check(result, "vw_device_measure");
    }
}

static volatile sig_atomic_t stopped;

static void stop(int signal) {
    (void)signal;
    stopped = 1;
}

int main(int argc, char **argv) {
    vw_config config = {
        .size = sizeof config,
        .name = "C001",
        .firmware = "C example 1",
        .firmware_version = 1,
        .hardware = "c-example",
        .random = {.fill = system_random},
    };
    const int ecg = argc > 1 && strcmp(argv[1], "--ecg") == 0;
    const int forever = ecg || (argc > 1 && strcmp(argv[1], "--forever") == 0);
    if (forever) {
        argc--;
        argv++;
        signal(SIGINT, stop);
        signal(SIGTERM, stop);
    }
    if (argc != 4 && argc != 5) {
        fprintf(stderr, "usage: device [--forever | --ecg] ADDRESS PORT FILE [CODE]\n");
        return 64;
    }
    int file = open_storage(argv[3], &config);
    config.storage = (vw_storage){&file, PAGES, file_read, file_write, file_erase};

    vw_device *device;
    const vw_signals signals = {.ecg_hz = ECG_HZ, .strip_pages = STRIP_PAGES, .simulated = 1};
    if (ecg)
        check(vw_device_new_monitor(&config, &signals, now_ms(), &device), "vw_device_new_monitor");
    else
        check(vw_device_new(&config, now_ms(), &device), "vw_device_new");
    if (argc == 5) /* the person who typed the code is at the device */
        check(vw_device_act(device, VW_ACT_PAIR, argv[4], now_ms()), "vw_device_act");

    const uint64_t started = now_ms(), end = started + LIMIT_MS;
    uint64_t acknowledged = 0, last = 0, pushed = 0, pushed_at = 0, measured_at = 0, every_ms = 1000;
    int wire = -1;
    while (forever ? !stopped : pushed < SAMPLES || acknowledged < last) {
        vw_event event;
        int32_t more;
        while ((more = vw_device_event(device, &event)) > 0) {
            tell(&event);
            if (event.kind == VW_EVENT_SETTINGS)
                every_ms = event.number;
            if (event.kind == VW_EVENT_ACKNOWLEDGED)
                acknowledged = event.number;
        }
        check(more, "vw_device_event");

        const int32_t step = (int32_t)(pushed % SAMPLES);
        const vw_value values[] = {
            {.mdc = 147842, .unit = "/min", .mantissa = 60 + step, .quality = 90},
            {.mdc = 150456, .unit = "%", .missing = 5, .quality = VW_NOT_ASSESSED}, /* no finger on it */
            {.mdc = 150388, .unit = "Cel", .mantissa = 3650 + step, .exponent = -2, .quality = VW_NOT_ASSESSED},
        };
        int32_t urgent = 0;
        if (!ecg && now_ms() - measured_at >= 1000) { /* Check every second, whatever the sample interval. */
            measured_at = now_ms();
            urgent = vw_device_urgent(device, values, 3, now_ms());
            check(urgent, "vw_device_urgent");
        }
        if (ecg) {
            monitor(device, started);
        } else if (forever ? urgent || now_ms() - pushed_at >= every_ms : pushed < SAMPLES) {
            pushed_at = measured_at = now_ms();
            int32_t result = vw_device_push(device, values, 3, 1 /* SIMULATED */, now_ms(), &last);
            if (result == VW_OK)
                pushed++;
            else if (result != VW_E_UNPAIRED)
                check(result, "vw_device_push");
            else if (argc == 4) {
                fprintf(stderr, "device: it is not paired; give it the code of gateway pair --wearable\n");
                return 1;
            }
        }

        uint64_t next;
        int32_t wish = vw_device_tick(device, now_ms(), &next);
        check(wish, "vw_device_tick");
        if (wish == VW_LINK_DIAL) {
            wire = dial(argv[1], argv[2]);
            check(vw_device_link(device, wire >= 0, now_ms()), "vw_device_link");
            continue;
        }
        if (wire >= 0 && send_all(device, wire) != 0) {
            check(vw_device_link(device, 0, now_ms()), "vw_device_link");
            close(wire);
            wire = -1;
            continue;
        }
        if (wish == VW_LINK_HANG_UP && wire >= 0) {
            close(wire);
            wire = -1;
        }

        uint64_t now = now_ms();
        if (!forever && now > end) {
            fprintf(stderr, "device: nothing came of it in time\n");
            return 1;
        }
        uint64_t sleep = next > now ? next - now : 0;
        struct pollfd waits = {.fd = wire, .events = POLLIN};
        if (poll(&waits, 1, (int)(sleep < LISTEN_MS ? sleep : LISTEN_MS)) > 0) {
            uint8_t buffer[1024];
            ssize_t got = recv(wire, buffer, sizeof buffer, 0);
            if (got > 0) {
                check(vw_device_receive(device, buffer, (size_t)got, now_ms()), "vw_device_receive");
            } else {
                check(vw_device_link(device, 0, now_ms()), "vw_device_link");
                close(wire);
                wire = -1;
            }
        }
    }
    if (!forever) {
        printf("all %d SIMULATED samples up to number %llu are acknowledged\n", SAMPLES, (unsigned long long)last);
    } else if (wire >= 0) {
        check(vw_device_act(device, VW_ACT_GOODBYE, NULL, now_ms()), "vw_device_act");
        send_all(device, wire);
    }
    check(vw_device_free(device), "vw_device_free");
    return 0;
}
