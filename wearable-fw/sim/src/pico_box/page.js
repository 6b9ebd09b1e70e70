// Encrypts the setup form with the Web Crypto API. form.rs decrypts and validates it.
export {};

const FIELDS = ["Server_ip", "Server_port", "Wifi_name", "Wifi_password"];
const part = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const typed = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (part(id)).value;
const bytes = (/** @type {string} */ text) => new TextEncoder().encode(text);

async function sealed() {
  const both = await crypto.subtle.importKey("raw", bytes(typed("key") + typed("iv")), "HKDF", false, ["deriveKey"]);
  const how = { name: "HKDF", hash: "SHA-256", salt: bytes(part("form").dataset["challenge"] ?? ""), info: bytes("vitalward pico form 1") };
  const key = await crypto.subtle.deriveKey(how, both, { name: "AES-GCM", length: 256 }, false, ["encrypt"]);
  const iv = crypto.getRandomValues(new Uint8Array(12));
  const json = JSON.stringify(Object.fromEntries(FIELDS.map((id) => [id, typed(id)])));
  return new Uint8Array([...iv, ...new Uint8Array(await crypto.subtle.encrypt({ name: "AES-GCM", iv }, key, bytes(json)))]);
}

/** @returns {Promise<string>} an error message, or an empty string on success */
async function save() {
  const wrong = ["key", "iv"].findIndex((id) => !/^[ -~]{16}$/.test(typed(id)));
  if (wrong >= 0) return `Key ${wrong + 1} must have 16 characters, without accents.`;
  const answer = await fetch("/", { method: "POST", body: await sealed() });
  if (!answer.ok) return answer.text();
  part("done").textContent = await answer.text();
  part("form").remove();
  return "";
}

part("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  const button = event.submitter;
  button?.toggleAttribute("disabled", true);
  part("error").textContent = "";
  part("error").textContent = await save().catch(() => "The device is not responding. Slide its switch to Configuration, and open the address that it shows.");
  part("error").scrollIntoView({ block: "nearest" });
  button?.toggleAttribute("disabled", false);
});

if (!crypto.subtle) {
  part("form").remove();
  part("error").textContent = "This browser cannot encrypt the form at this address. Open the page on the machine that runs the simulator.";
}

const [load] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
part("loaded").textContent = `${load?.decodedBodySize} bytes, loaded in ${Math.round(performance.now())} ms.`;
