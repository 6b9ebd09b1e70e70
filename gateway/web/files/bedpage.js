// The bed page: a patient's banner and alarms, above tabs for their vital signs, trends, messages, record and devices.

import { editPerson } from "./admission.js";
import { alarmLink } from "./alarmlist.js";
import { ask, Refused } from "./api.js";
import { alarmOf, appState, current, hasNoSignals, hasOnlyTemperature, heartDevice, limitsOf, needs, number, oldest, originOf, scoreInWords, sign as signName, SIGNS, originSuffix, escalationText, formatReading } from "./bed.js";
import { chart, table } from "./chart.js";
import { may, me, needsList, withAlarm } from "./alarms.js";
import { conversation } from "./conversation.js";
import { attempt, notice, request } from "./dialog.js";
import { fill, h, refill, setText } from "./dom.js";
import { anomaly, naming, pressure, pressureAlarm, pressureLabel, wantsName } from "./hospital.js";
import { pulseSignal } from "./legacy.js";
import { changeLimits, offerScale2Limits, previewLimits } from "./limits.js";
import * as live from "./live.js";
import { inWords, showMonitoring } from "./monitoring.js";
import { identityQuestions } from "./monitors.js";
import { newsChart } from "./newschart.js";
import { observe, parseNumber, pastRow } from "./observations.js";
import { discharge, pairing } from "./people.js";
import { planTab } from "./plan.js";
import { record } from "./record.js";
import { tabs } from "./tabs.js";
import { sweep } from "./waves.js";
import { duration, moment, t } from "./words.js";
import { ownPatients } from "./worklist.js";

/** @import { Alarm, News2 } from "./types.js" */

/** Translates the value of one NEWS2 parameter. @param {string} part @param {string | null | undefined} value */
function ofScore(part, value) {
  if (!value) return "--";
  return part === "consciousness" ? t(`awake.${value[0]}`) : part === "oxygen" ? t(`given.${value}`) : value;
}

/** Maximum number of past observations listed. */
const SHOWN = 10;

/** @param {HTMLElement} main @param {string} id @param {string} [tab] */
export function bedPage(main, id, tab) {
  const [name, place, need] = [h("h1"), h("p", { class: "quiet" }), h("ul", { class: "needs" })];
  const numbers = SIGNS.map((sign) => {
    const [value, why] = [h("span"), h("small")];
    return { sign, value, why, element: h("div", { class: sign.sign }, h("dt", {}, `${sign.label} ${sign.unit}`), h("dd", {}, value, why)) };
  });
  const canvas = h("canvas", { class: "signals", role: "img", "aria-label": t("signals") });
  const [signal, caption, only] = [h("canvas", { class: "signals", role: "img", "aria-label": t("pulse_signal") }), h("figcaption", { class: "quiet" }), h("p", {}, t("only_temperature"))];
  const strips = h("figure", {}, h("figcaption", { class: "quiet" }, t("signals")), canvas);
  const [figure, showSignal] = [h("figure", {}, caption, signal), pulseSignal(signal)];
  const [score, limits, alarms, person, values] = ["news2", "limits", "alarms", "person", "values"].map((part) => h("section", { class: "card", "aria-label": t(part) }));
  const [both, unusual, nameless] = [h("span"), h("p", { class: "anomaly" }), naming(id)];
  const source = h("dt");
  const blood = h("div", { class: "pressure" }, source, h("dd", {}, both));
  const [trend, talk, entries, notes] = [chart(id), conversation(id), record(id), h("p", { class: "monitoring" })];
  const equipment = h("section", { class: "card", "aria-label": t("part.devices") });
  const cards = (/** @type {(HTMLElement | undefined)[]} */ ...all) => h("div", { class: "cards" }, all);
  const [rounds, plan] = [newsChart(id), planTab(id)];
  let hasTrend = false;
  const sections = tabs(`/bed/${encodeURIComponent(id)}`, {
    overview: [only, h("dl", { class: "numbers" }, numbers.map(({ element }) => element), blood), unusual, strips, figure, cards(score, person)],
    trends: [trend.element], news2: [rounds.element], plan: [plan.element], alarms: [cards(alarms, limits)], messages: [talk.element], notes: [entries.element], devices: [cards(equipment, values)],
  }, (chosen) => {
    // The chart needs its width, which it has only while it is visible.
    const { without, planned, weight } = live.patients.get(id) ?? {};
    const hours = without === "no_wearable" && (planned || weight) ? 7 * 24 : 1;
    if (chosen === "trends" && !hasTrend) trend.show(Date.now() - hours * 3_600_000, Date.now());
    hasTrend ||= chosen === "trends";
    if (chosen === "news2") rounds.load();
    plan.draw();
  });
  const observation = may("observe") && h("button", { class: "main", onclick: () => observe(id, live.nameAndRoom(id)).then(() => attempt(showScore)) }, t("observe"));
  const identity = identityQuestions(id);
  fill(main, h("div", { class: "patient-banner" }, h("div", { class: "title" }, name, nameless, place, observation), entries.banner), need, identity.element, notes, sections.list, sections.panels);
  sections.select(tab);
  /** @type {{device: string, end: () => void} | null} */
  let shown = null;
  let points = "";
  let events = -1;
  /** The same person's other records, whose allergies the banner shows. @type {string[]} */
  let linked = [];
  const showNeeds = needsList(need);

  /** @param {import("./types.js").Patient} bed */
  const showValues = (bed) => {
    const rows = current(bed).map((reading) => [signName(reading.quantity.name), formatReading(reading),
      (live.wearables.find((worn) => worn.id === reading.device)?.name ?? reading.device) + originSuffix(reading.origin)]);
    if (values) refill(values, rows, () => [h("h2", {}, t("values")), table([t("what"), t("value"), t("network.device")], rows)]);
  };

  /**
   * Updates the legacy device's waveform and the "temperature only" note.
   * @param {import("./types.js").Patient | undefined} bed
   */
  const showOld = (bed) => {
    const origin = bed && originOf(bed);
    figure.hidden = !showSignal(bed);
    setText(caption, [t("pulse_signal"), origin].filter(Boolean).join(" · "));
    strips.hidden = hasNoSignals(id) || bed?.without === "no_wearable" || (!figure.hidden && !heartDevice(bed));
    only.hidden = !(bed && origin && hasOnlyTemperature(bed));
  };

  /** @param {import("./types.js").Patient | undefined} bed */
  const showQuestion = (bed) => {
    const messages = sections.tab("messages");
    if (messages) setText(messages, t("tab.messages") + (bed?.question_since ? ` (${t("question.waits")})` : ""));
  };

  /** Awaits reloads, ignoring the "unknown patient" error that follows a discharge. @param {Promise<void>[]} asked */
  const quietly = (asked) => attempt(() => Promise.all(asked).catch((error) => {
    if (!(error instanceof Refused && error.code === "unknown")) throw error;
  }));

  /** Reloads the cards that the live stream does not cover, if they may have changed. @param {import("./types.js").Patient} bed */
  const renew = (bed) => {
    const latest = JSON.stringify([bed.news2, bed.adult_limits, bed.spot?.map(({ time }) => time), bed.needs.map(({ alarm, state, owner }) => [alarm, state, owner])]);
    if (latest !== points) {
      points = latest;
      quietly([showScore(), showAlarms()]);
    }
    if (live.count === events) return;
    const [isFirst, fresh] = [events < 0, live.happened.slice(0, live.count - events)];
    events = live.count;
    // Another user may have changed the patient's limits or details.
    if (!isFirst && fresh.some(({ patient }) => patient === id || linked.includes(patient ?? ""))) quietly([showLimits(), showPerson()]);
  };

  const draw = () => {
    const bed = live.patients.get(id);
    setText(name, live.nameOf(id));
    const age = bed ? oldest(bed) : null;
    setText(place, bed ? [bed.room && t("room", { room: bed.room }), age !== null && t("measured", { age: duration(age) }), bed.readings.some(({ simulated }) => simulated) && "SIMULATED"].filter(Boolean).join(" · ") : id);
    showNeeds(bed ? needs(bed) : []);
    showQuestion(bed);
    for (const { sign, value, why } of numbers) {
      const now = bed ? number(bed, sign) : { text: "--", mark: "", why: "", isSkin: false };
      setText(value, now.text + now.mark);
      value.dataset["alarm"] = alarmOf(bed, sign);
      setText(why, [now.isSkin && t("skin"), now.why || (!now.isSkin && limitsOf(bed, sign)), now.mark.includes("!") && t("beyond"), bed?.no_alarm?.includes(sign.limit) && t("no_alarm")].filter(Boolean).join(", "));
    }
    if (bed) showValues(bed);
    showOld(bed);
    showMonitoring(notes, bed);
    identity.draw();
    plan.draw();
    setText(source, `${pressureLabel(bed)} mmHg`);
    setText(both, pressure(bed));
    both.dataset["alarm"] = pressureAlarm(bed);
    setText(unusual, `${anomaly(bed)} · ${t("anomaly.about")}`);
    [blood.hidden, unusual.hidden, nameless.hidden] = [!pressure(bed), !anomaly(bed), !wantsName(bed)];
    const device = heartDevice(bed);
    if (device !== shown?.device) {
      shown?.end();
      shown = device ? { device, end: sweep(device, canvas) } : null;
    }
    if (bed) renew(bed);
  };

  async function showScore() {
    /** @type {News2[]} */
    const [news2] = await ask("news2", { patient: id }).catch((error) => {
      // The gateway rejects a NEWS2 request for a child without observations.
      if (error instanceof Refused && error.code === "usage") return [{ child: true }];
      throw error;
    });
    if (rounds.element.offsetParent) rounds.load();
    if (!score || !news2) return;
    const past = (news2.observed ?? []).slice(0, SHOWN).map((one) => pastRow(id, live.nameAndRoom(id), one, showScore));
    if (news2.child) {
      fill(score, h("h2", {}, t("observed")), h("p", {}, t("score.child")), past.length > 0 && table([t("observed"), t("what")], past.map(([when, , what]) => [when, what])));
      return;
    }
    const rows = (news2.parts ?? []).map(({ part, value, points, by, time }) =>
      [t(`part_of_score.${part}`), ofScore(part, value), points ?? "-", by ? `${by}, ${moment(time)}` : t(value ? "device" : news2.due.includes(part) ? "overdue" : "missing")]);
    const sum = (news2.parts ?? []).reduce((total, part) => total + (part.points ?? 0), 0);
    const lacks = (/** @type {string} */ key, /** @type {string[]} */ parts) => parts.length > 0 && h("p", {}, t(key, { parts: parts.map((part) => t(`part_of_score.${part}`)).join(", ") }));
    fill(score, h("h2", {}, scoreInWords(news2)),
      news2.shown_risk !== "incomplete" && h("p", {}, t(`risk.${news2.shown_risk}`)),
      lacks("score.due", news2.due), lacks("score.missing", news2.missing.filter((part) => !news2.due.includes(part))),
      news2.shown > sum && h("p", {}, t("score.carried", { sum, rest: news2.shown - sum })),
      news2.next && h("p", {}, t("observe.again", { time: moment(news2.next) })),
      table([t("sign"), t("value"), t("points"), t("from")], rows),
      past.length > 0 && table([t("observed"), "NEWS2", t("what")], past),
      h("div", { class: "buttons" }, may("order") && h("button", { onclick: () => order(news2.scale === 2 ? 1 : 2) }, t(news2.scale === 2 ? "scale.end" : "scale.order"))));
  }

  /** @param {number} scale */
  const order = (scale) => attempt(async () => {
    await ask("oxygen_scale", { patient: id, scale });
    await showScore();
    if (scale === 2) await offerScale2Limits(id);
  });

  async function showLimits() {
    const now = await ask("limits", { patient: id });
    if (!limits) return;
    const signs = Object.entries(now.limits);
    fill(limits, h("h2", {}, t("limits")), table([t("sign"), t("limits.range"), t("limits.far")], signs.map(([sign, rule]) =>
      [t(`limit.${sign}`), `${inWords(rule.range)}${rule.own ? ` (${t("limits.own")})` : ""}`, rule.far ? inWords(rule.far) : "--"])),
      h("div", { class: "buttons" }, may("limits") && h("button", { onclick: () => changeLimits(id, now.limits).then(showLimits) }, t("limits.change")), h("button", { onclick: () => previewLimits(id, now.limits) }, t("limits.rehearse"))));
  }

  async function showAlarms() {
    /** @type {Alarm[]} */
    const past = await ask("alarms", { patient: id, past: 31 });
    const isCut = past.splice(30).length > 0;
    if (!alarms) return;
    fill(alarms, h("h2", {}, t("alarms")), table([t("since"), t("what"), t("lasted"), t("who")], past.map((alarm) =>
      [moment(alarm.since), alarmLink(alarm), duration(alarm.for_ms), alarm.owner ?? escalationText(alarm)])),
    isCut && h("p", { class: "quiet" }, t("list.cut", { count: past.length })));
  }

  async function showPerson() {
    const [known, sent, own] = await Promise.all([entries.load(), ask("valid_alerts", {}), ownPatients()]);
    const unread = sent.filter((/** @type {import("./messages.js").Report} */ one) => !one.cancelled_by && one.unread.some(({ patient }) => patient === id));
    const bed = live.patients.get(id);
    linked = known.linked ?? [];
    fill(equipment, h("h2", {}, t("part.devices")), h("dl", { class: "facts" }, h("dt", {}, t("computer")), h("dd", {}, appState(known.has_computer, bed)),
      h("dt", {}, t("part.devices")), h("dd", {}, known.wearables.join(", ") || t("nothing"))),
    may("pair") && h("div", { class: "buttons" }, h("button", { onclick: () => pairing(id, "patient") }, t("pair.computer")), h("button", { onclick: () => pairing(id, "wearable") }, t("pair.wearable"))));
    // A technician receives no entries.
    sections.tab("notes")?.toggleAttribute("hidden", Boolean(entries.element.hidden));
    if (!person) return;
    const lines = /** @type {const} */ (["room", "phone", "notes"]).filter((key) => known[key]).map((key) => [t(`person.${key}`), known[key]]);
    fill(person, h("h2", {}, t("person")), h("dl", { class: "facts" }, lines.flatMap(([key, value]) => [h("dt", {}, key), h("dd", {}, value)])),
    unread.length > 0 && h("p", {}, `${t("not_read")}: `, unread.map((/** @type {import("./messages.js").Report} */ { text, created }) => `${moment(created)} "${text}"`).join("; ")),
    h("div", { class: "buttons" },
      may("admit") && h("button", { onclick: () => editPerson(id).then(showPerson) }, t("edit")),
      may("duty") && ["nurse", "doctor"].includes(live.calls.staff[me.name] ?? "") && h("button", {
        onclick: () => attempt(() => ask("duty", { name: me.name, on: !own.has(id), patient: id }).then(showPerson)),
      }, t(own.has(id) ? "duty.return" : "duty.take")),
      may("unwatch") && h("button", { onclick: () => standby(known.standby_until !== null) }, t(known.standby_until ? "standby.end" : "standby")),
      may("unwatch") && h("button", { onclick: leave }, t("discharge"))));
  }

  /** Discharges the patient and returns to the ward without a page reload, which would disable the alarm sound. */
  async function leave() {
    if (!(await discharge(id))) return;
    history.pushState(null, "", "/");
    dispatchEvent(new PopStateEvent("popstate"));
  }

  /** @param {boolean} isOn */
  async function standby(isOn) {
    const hours = { name: "hours", label: t("standby.hours"), value: "1", required: true };
    if (isOn) await attempt(() => ask("standby", { patient: id, until_ms: null }));
    else await request(`${t("standby")}: ${live.nameAndRoom(id)}`, [hours], t("ok"), async (values) => {
      const time = (parseNumber(values["hours"], t("standby.hours")) ?? 1) * 3_600_000;
      const { standby_until: until } = await ask("standby", { patient: id, until_ms: Math.round(Date.now() + time) });
      notice(t("standby.done", { who: live.nameOf(id), length: duration(time), time: moment(until) }));
    }, withAlarm(id, t("standby.hint")));
    await attempt(showPerson);
  }

  const end = live.watch(draw);
  attempt(() => Promise.all([showLimits(), showPerson()]));
  // Refresh NEWS2 periodically, because it depends on live readings.
  const again = setInterval(() => live.patients.has(id) && showScore().catch(() => undefined), 30_000);
  return () => {
    end();
    trend.end();
    talk.end();
    clearInterval(again);
    showSignal(undefined);
    shown?.end();
  };
}
