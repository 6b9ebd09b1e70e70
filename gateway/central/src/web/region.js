// Refreshes the page periodically. If that fails, the content is removed, because a stale page would suggest that all
// is well.

// Short enough that a page closes within two seconds of its token's revocation.
const REFRESH_MS = 1000;
const TIMEOUT_MS = 5000;

const main = document.querySelector("main");
const silent = document.querySelector("#silent");
let refreshed = Date.now();

function watch() {
  silent.hidden = Math.abs(Date.now() - refreshed) < REFRESH_MS + TIMEOUT_MS;
  if (!silent.hidden) main.replaceChildren();
}

async function refresh() {
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (answer.status === 401) {
      main.replaceChildren();
      return location.reload();
    }
    // The selector does not match a proxy's error page, so such a page counts as a failed refresh.
    const fresh = new DOMParser().parseFromString(await answer.text(), "text/html").querySelector(".above + main");
    const place = [...main.querySelectorAll("a")].indexOf(document.activeElement);
    main.replaceChildren(...fresh.childNodes);
    main.querySelectorAll("a")[place]?.focus({ preventScroll: true });
    refreshed = Date.now();
    watch();
  } catch {
    // `watch` shows the warning once the page is stale.
  }
  setTimeout(refresh, REFRESH_MS);
}

setTimeout(refresh, REFRESH_MS);
setInterval(watch, 500);
document.addEventListener("visibilitychange", watch);
