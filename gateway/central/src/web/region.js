// Asks for the page again and again. What could not be renewed is taken away: an old page looks like a well region.

const EVERY = 2000;
const PATIENCE = 5000;

const main = document.querySelector("main");
const silent = document.querySelector("#silent");
let renewed = Date.now();

function watch() {
  silent.hidden = Math.abs(Date.now() - renewed) < EVERY + PATIENCE;
  if (!silent.hidden) main.replaceChildren();
}

async function renew() {
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.timeout(PATIENCE) });
    if (answer.status === 401) return location.reload();
    // A proxy's own error page is no answer of the centre.
    const fresh = new DOMParser().parseFromString(await answer.text(), "text/html").querySelector(".above + main");
    const place = [...main.querySelectorAll("a")].indexOf(document.activeElement);
    main.replaceChildren(...fresh.childNodes);
    main.querySelectorAll("a")[place]?.focus({ preventScroll: true });
    renewed = Date.now();
    watch();
  } catch {
    // `watch` says it.
  }
  setTimeout(renew, EVERY);
}

setTimeout(renew, EVERY);
setInterval(watch, 500);
document.addEventListener("visibilitychange", watch);
