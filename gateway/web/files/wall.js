// The ward overview: one tile per bed, each in a fixed position.

import { admit } from "./admission.js";
import { isUrgent, MARKS, may, place as placeOf } from "./alarms.js";
import { alarmOf, hasNoSignals, hasOnlyTemperature, heartDevice, hasMqttMonitor, isOngoing, limitsOf, needs, number, oldest, originOf, rank, said, score, scoreInWords, SIGNS } from "./bed.js";
import { fill, h, refill, setText, svg } from "./dom.js";
import { anomaly, naming, pressure, pressureAlarm, pressureLabel, wantsName } from "./hospital.js";
import { pulseSignal, showWaiting } from "./legacy.js";
import * as live from "./live.js";
import { showMonitoring } from "./monitoring.js";
import { sparkline } from "./sparklines.js";
import { departedAlarms, showWarnings } from "./wardnotices.js";
import { preferEcg, sweep } from "./waves.js";
import { duration, t } from "./words.js";

/** @import { Patient } from "./types.js" */

/** Maximum number of tiles that show waveforms at once. */
const MAX_WAVEFORMS = 16;
/** Maximum number of further tiles that show a waveform because of a cardiac alarm. */
const MAX_ALARM_WAVEFORMS = 8;
/** The alarms that staff judge by the ECG. */
const CARDIAC = /^(no_heartbeat|no_pulse|heart_rate_(low|high)|ventricular_|extreme_|pause|pulse_lost|heartbeat_unconfirmed)/;
/** The width in pixels that a pointer to an alarm needs to name its bed. */
const POINTER_WIDTH = 330;
/** How long a vacated bed keeps its place, in milliseconds. */
const VACANT_MS = 12 * 3_600_000;
/** The height at the bottom of the window that the pointers may cover, in pixels. */
const POINTERS_HEIGHT = 60;
/** The usual height of the header and the alarm banner together, in pixels. */
const HEADER_HEIGHT = 120;
/** Minimum tile size, in pixels. */
const MIN_TILE = { width: 230, height: 118 };
/** Maximum number of tiles that load a trend. */
const MAX_TRENDS = 100;

/** @returns {string[]} */
const chosen = () => JSON.parse(localStorage.getItem("waves") ?? "[]");

/** The "awaiting reply" note for a bed, unless the question has already raised an alarm. @param {Patient} bed */
const question = (bed) => (bed.question_since && !bed.needs.some(({ condition }) => condition === "question") ? t("question.waits") : "");

/** The tiles' places in order. `vacated` is when the patient left. @type {{id: string, room?: string | null, name?: string | null, vacated?: number}[]} */
let slots = [];

/** Updates the places. A bed that was vacated stays empty for a time or until its room is used again, so that no tile moves. */
function arrangeSlots() {
  const beds = [...live.patients.values()];
  const rooms = new Map(slots.filter(({ vacated }) => !vacated).map(({ id, room }) => [id, room]));
  const vacant = slots.filter(({ id, room, vacated }) => (vacated ? live.now() - vacated < VACANT_MS : live.patients.get(id)?.room !== room || !live.patients.has(id)))
    .map((slot) => ({ ...slot, vacated: slot.vacated ?? live.now() }));
  for (const { room } of beds.filter(({ id, room: now }) => !rooms.has(id) || rooms.get(id) !== now)) {
    const at = vacant.findIndex((slot) => slot.room === room);
    if (at >= 0) vacant.splice(at, 1);
  }
  slots = beds.length > 0 ? [...beds.map(({ id, room, name }) => ({ id, room, name })), ...vacant] : [];
  if (vacant.length > 0) slots.sort(live.byPlace);
}

/** @param {HTMLElement} main */
export function wall(main) {
  const list = h("ul", { class: "wall" });
  const empty = h("p", { class: "empty" }, t("wall.empty"), " ", may("admit") && h("button", { class: "main", onclick: admit }, t("admit")),
    may("staff") && [" ", h("a", { class: "button", href: "/admin" }, t("setup.link"))]);
  const [waiting, worries] = [h("p", { class: "waiting" }), h("ul", { class: "worries" })];
  const [departed, pointers] = [departedAlarms(), h("section", { class: "pointers", "aria-label": t("wall.pointers") })];
  fill(main, h("h1", { class: "unseen" }, t("wall")), worries, waiting, departed.element, empty, list, pointers);
  /** @type {Map<string, ReturnType<typeof tile>>} */
  const tiles = new Map();
  let [places, columns] = ["", 1];
  const draw = () => {
    showWarnings(worries);
    showWaiting(waiting);
    departed.draw();
    arrangeSlots();
    empty.hidden = live.patients.size > 0 || live.status === null;
    const layout = slots.map(({ id, room, vacated }) => (vacated ? `(${room})` : id)).join(" ");
    if (layout !== places) {
      places = layout;
      for (const [id, old] of tiles) if (!live.patients.has(id)) [old.end(), tiles.delete(id)];
      for (const id of live.patients.keys()) if (!tiles.has(id)) tiles.set(id, tile(id, level));
      fill(list, slots.map(({ id, room, vacated }) => (vacated ? h("li", { class: "vacant" }, room && t("room", { room })) : tiles.get(id)?.element)));
      fit();
    }
    const cardiac = [...new Set(live.calls.alarms.filter((alarm) => isOngoing(alarm) && !alarm.latch && CARDIAC.test(alarm.condition)).map(({ patient }) => patient))].slice(0, MAX_ALARM_WAVEFORMS);
    for (const [id, { draw: drawTile }] of tiles) {
      const bed = live.patients.get(id);
      if (bed) drawTile(bed, cardiac.includes(id), tiles.size <= MAX_TRENDS);
    }
    list.classList.toggle("detailed", [...tiles.values()].some(({ isDetailed }) => isDetailed()));
    point();
  };
  /** Points to the beds with urgent alarms that are scrolled out of view. */
  const point = () => {
    const urgent = live.calls.alarms.filter(isUrgent).filter(({ patient }, at, all) => all.findIndex((first) => first.patient === patient) === at);
    // Measuring forces a layout, which a ward without urgent alarms does not need.
    const top = urgent.length === 0 ? 0 : Math.max(0, ...[...document.querySelectorAll(".above, .above > .alarm-line")].map((part) => part.getBoundingClientRect().bottom));
    const unseen = urgent.flatMap((alarm) => {
      const { patient, priority } = alarm;
      const box = tiles.get(patient ?? "")?.element.getBoundingClientRect();
      const side = box && (box.top + box.height / 2 < top ? "above" : box.bottom > innerHeight && box.top + box.height * 0.75 > innerHeight - POINTERS_HEIGHT && "below");
      return side && patient ? { id: patient, priority, side, text: placeOf(alarm) } : [];
    });
    pointers.hidden = unseen.length === 0;
    const most = Math.max(1, Math.floor(innerWidth / POINTER_WIDTH));
    refill(pointers, [unseen, most], () => [...unseen.slice(0, most).map(({ id, priority, side, text }) =>
      h("button", { class: priority, type: "button", onclick: () => tiles.get(id)?.element.scrollIntoView({ block: "center" }) },
        h("span", { "aria-hidden": "true" }, `${side === "above" ? "↑" : "↓"} ${MARKS[priority]} `), h("span", { class: "unseen" }, t(`wall.${side}`)), h("bdi", {}, text))),
    unseen.length > most && h("a", { class: "button", href: "/alarms" }, t("alarm.more", { count: unseen.length - most }))]);
  };
  /** Chooses the number of columns that makes the tiles largest. Banners and scrollbars do not affect it, so that an alarm rearranges no tiles. */
  const fit = () => {
    const width = list.clientWidth + innerWidth - document.documentElement.clientWidth;
    const height = Math.max(MIN_TILE.height, innerHeight - list.getBoundingClientRect().top - scrollY - 8);
    const sizes = [...Array(list.children.length + 1).keys()].slice(1).map((count) => {
      const rows = Math.ceil(list.children.length / count);
      return { count, size: width / count < MIN_TILE.width && count > 1 ? 0 : Math.min(width / count / 1.9, Math.max(MIN_TILE.height, innerHeight - HEADER_HEIGHT) / rows) };
    });
    columns = sizes.reduce((a, b) => (b.size > a.size ? b : a), { count: 1, size: -1 }).count;
    const each = Math.max(MIN_TILE.height, Math.floor(height / Math.ceil(list.children.length / columns)) - 6);
    list.style.setProperty("--columns", String(columns));
    list.style.setProperty("--height", `${each}px`);
    level();
  };
  /** Makes room for the longest notes in each row, so that its tiles are equally tall and none clips them. */
  const level = () => {
    const all = slots.map(({ id, vacated }) => (vacated ? undefined : tiles.get(id)));
    all.forEach((one, at) => {
      const row = all.slice(at - (at % columns), at - (at % columns) + columns);
      one?.element.style.setProperty("--notes", `${Math.max(...row.map((other) => other?.notesHeight() ?? 0))}px`);
    });
  };
  const end = live.watch(draw);
  const above = new ResizeObserver(fit);
  for (const part of [worries, waiting, departed.element, ...document.querySelectorAll(".above, .last-alarms")]) above.observe(part);
  addEventListener("resize", fit);
  addEventListener("scroll", point);
  return () => {
    end();
    removeEventListener("resize", fit);
    removeEventListener("scroll", point);
    above.disconnect();
    for (const { end: endTile } of tiles.values()) endTile();
  };
}

/** @param {string} id @param {() => void} resized called when the height of the notes changes */
function tile(id, resized) {
  const [name, room, points, need, age] = [h("a", { href: `/bed/${encodeURIComponent(id)}`, dir: "auto" }), h("span", { class: "room" }),
    h("span", { class: "score" }), h("p", { class: "need" }), h("span", { class: "age" })];
  const numbers = SIGNS.map(({ sign, label }) => {
    const [value, mark] = [h("span", { class: "value" }), h("span", { class: "mark" })];
    const [off, skin, limits] = [h("small", {}, t("no_alarm")), h("span"), h("dd", { class: "limits" })];
    const trend = sparkline(id, sign);
    return { value, mark, off, skin, limits, trend, element: h("div", { class: sign }, h("dt", {}, label, skin, " ", off), h("dd", {}, value, mark), limits, h("dd", { class: "trend", title: t("trend.hour") }, trend.element)) };
  });
  const canvas = h("canvas", { "aria-hidden": "true", hidden: true });
  const [signal, origin] = [h("canvas", { "aria-hidden": "true" }), h("p", { class: "origin" })];
  const showSignal = pulseSignal(signal);
  const waves = h("button", { class: "waves", type: "button", "aria-pressed": "false", "aria-label": t("waves"), title: t("waves"), onclick: toggle },
    svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: "M2 13h5l3-8l4 14l3-6h5" })));
  const [both, unusual, nameless] = [h("b"), h("span", { class: "anomaly", title: t("anomaly.about") }), naming(id)];
  const source = h("span");
  const blood = h("span", {}, source, " ", both);
  const further = h("p", { class: "further" }, blood, unusual);
  const notes = h("p", { class: "monitoring" });
  const element = h("li", { class: "bed" },
    h("h2", {}, name, room, points, age), h("dl", {}, numbers.map((number) => number.element)), further, notes, canvas, signal, origin, need, nameless, waves);
  let notesHeight = 0;
  const growth = new ResizeObserver(() => {
    const before = notesHeight;
    notesHeight = notes.offsetHeight;
    if (notesHeight !== before) resized();
  });
  growth.observe(notes);
  /** @type {{device: string, end: () => void} | null} */
  let shown = null;

  function toggle() {
    const others = chosen().filter((other) => other !== id && live.patients.has(other));
    const now = chosen().includes(id) ? others : [...others, id].slice(-MAX_WAVEFORMS);
    localStorage.setItem("waves", JSON.stringify(now));
    const bed = live.patients.get(id);
    if (bed) draw(bed, isCardiac, isTrending);
  }

  /** @param {Patient} bed */
  function drawHospital(bed) {
    setText(source, pressureLabel(bed));
    setText(both, pressure(bed));
    both.dataset["alarm"] = pressureAlarm(bed);
    setText(unusual, anomaly(bed));
    blood.hidden = !both.textContent;
    further.hidden = blood.hidden && !unusual.textContent;
    waves.hidden = hasNoSignals(id) || bed.without === "no_wearable";
    element.classList.toggle("trends", Boolean(isTrending && bed.without !== "no_wearable" && canvas.hidden && signal.hidden));
    // The "no name" label shares its space with alarm text, which takes priority.
    nameless.hidden = !wantsName(bed) || needs(bed).length > 0 || question(bed) !== "";
  }

  /** @param {Patient} bed @param {string | undefined} device */
  function showWaves(bed, device) {
    if (device !== shown?.device) {
      shown?.end();
      shown = device === undefined ? null : { device, end: sweep(device, canvas) };
    }
    element.classList.toggle("with-waves", !canvas.hidden || !signal.hidden);
    element.classList.toggle("crowded", !further.hidden || origin.hasChildNodes());
    if (device) preferEcg(device, !["ecg_off", "no_analysis"].includes(bed.rhythm?.status ?? ""));
  }

  let [isCardiac, isTrending] = [false, false];
  /** @param {Patient} bed @param {boolean} hasCardiacAlarm @param {boolean} hasTrends */
  function draw(bed, hasCardiacAlarm, hasTrends) {
    [isCardiac, isTrending] = [hasCardiacAlarm, hasTrends];
    drawHospital(bed);
    showMonitoring(notes, bed, true);
    setText(name, live.nameOf(bed.id));
    setText(room, bed.room ?? "");
    room.dataset["word"] = t("room", { room: "" });
    setText(points, score(bed));
    points.title = bed.news2 ? `${scoreInWords(bed.news2)}, ${t(`risk.${bed.news2.shown_risk}`)}` : "";
    points.dataset["risk"] = bed.news2?.shown_risk ?? "";
    /** The reasons why vital signs are missing. @type {string[]} */
    const missing = [];
    SIGNS.forEach((sign, at) => {
      const [{ text, mark, why, isSkin }, shown] = [number(bed, sign), numbers[at]];
      if (!shown) return;
      setText(shown.value, text);
      setText(shown.mark, mark);
      if (hasTrends && bed.without !== "no_wearable") shown.trend.draw(isSkin ? NaN : Number(text));
      setText(shown.skin, isSkin ? `\u00a0${t("skin")}` : "");
      shown.value.dataset["alarm"] = alarmOf(bed, sign);
      if (text === "--" && why && !hasOnlyTemperature(bed)) missing.push(`${sign.label}: ${why}`);
      // A waveform needs the space of the limits.
      setText(shown.limits, isSkin || !canvas.hidden || bed.without === "no_wearable" ? "" : limitsOf(bed, sign));
      shown.element.title = why;
      shown.off.hidden = !bed.no_alarm?.includes(sign.limit);
    });
    const [all, old, isChosen] = [needs(bed), oldest(bed), chosen().includes(id)];
    element.dataset["rank"] = rank(bed) ?? "";
    element.dataset["priority"] = ["high", "medium", "low"].find((priority) => all.some((one) => one.priority === priority)) ?? "";
    // Omit an owner if an earlier unaccepted alarm could read as accepted, or a later urgent one could be cut off.
    const texts = all.map(({ text, alarm }, at) =>
      alarm && all.some((other, place) => !other.isTaken && (place < at || other.priority !== "low")) ? said(alarm) : text);
    need.title = [...texts, question(bed), ...(all.length === 0 && nameless.hidden ? missing : [])].filter(Boolean).join(" · ");
    // An ellipsis hides an inline block whole, so it never shortens 190 to 19.
    refill(need, need.title, () => need.title.split(/ (\d\S*)/).map((part, at) => at % 2 ? [" ", h("span", {}, part)] : part));
    setText(age, old === null ? "" : duration(old));
    signal.hidden = !showSignal(isChosen ? bed : undefined);
    const link = originOf(bed);
    setText(origin, link && [hasOnlyTemperature(bed) ? t("only_temperature.short") : !hasMqttMonitor(bed) && "TEMP", !signal.hidden && t("pulse_signal"), link].filter(Boolean).join(" · "));
    const device = isCardiac || isChosen ? heartDevice(bed) : undefined;
    waves.setAttribute("aria-pressed", String(isChosen));
    canvas.hidden = device === undefined;
    showWaves(bed, device);
  }
  return { element, draw: live.whenChanged(draw), notesHeight: () => notesHeight, isDetailed: () => !further.hidden && origin.hasChildNodes(), end: () => [shown?.end(), showSignal(undefined), growth.disconnect()] };
}
