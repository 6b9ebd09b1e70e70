// The API's types. `.ci/pages` generates openapi.d.ts from the gateway's /openapi.json before it runs tsc.

/** @typedef {import("./openapi.js").components["schemas"]} Schemas */

/**
 * The gateway always sends the fields K, although OpenAPI marks them optional.
 * @template T
 * @template {keyof T} K
 * @typedef {T & Required<Pick<T, K>>} Always
 */

/**
 * The gateway omits the fields K instead of sending null, although OpenAPI allows both.
 * @template T
 * @template {keyof T} K
 * @typedef {T & {[F in K]?: NonNullable<T[F]>}} NeverNull
 */

/** @typedef {Schemas["AccessView"]} Access */
/** @typedef {Always<Schemas["AttachmentView"], "received">} Attachment */
/** @typedef {Always<Omit<Schemas["ConversationView"], "messages">, "before"> & {messages: Message[]}} Conversation */
/** @typedef {Always<Schemas["DeviceView"], "uptime_ms">} Device */
/** @typedef {Schemas["GrantView"]} Grant */
/** @typedef {Schemas["JobView"]} Job */
/** @typedef {Schemas["MessageView"] & {attachment: Attachment | null}} Message */
/** @typedef {Schemas["News2View"]} News2 */
/** @typedef {Schemas["ObservedView"]} Observed */
/** @typedef {Schemas["PersonView"]} Person */
/** @typedef {Schemas["Priority"]} Priority */
/** @typedef {Always<Schemas["Reading"], "limit_ms">} Reading */
/** @typedef {Schemas["WearableView"]} Wearable */

// Not described by OpenAPI: an alarm's `state` and `call`, the fields that the page adds, and the events of /live.

/** @typedef {"on" | "latched" | "ack" | "off"} AlarmState */
/** @typedef {{with: "taken" | "asked" | "everybody" | "unanswered", by?: string, who?: string}} Call */
/** @typedef {NeverNull<Omit<Schemas["AlarmView"], "call">, "risk" | "sign" | "value" | "worst"> & {state: AlarmState, call?: Call | null}} Alarm */

/**
 * A patient's bed. `sentAt` is when the gateway sent the data, by `now()`.
 * @typedef {Always<Omit<Schemas["PatientView"], "needs" | "readings">, "vitals_age_ms"> & {needs: Alarm[], readings: Reading[], sentAt: number}} Patient
 */

/**
 * @typedef {object} Calls
 * @property {Alarm[]} alarms
 * @property {Priority | null} sound
 * @property {number | null} silent_ms
 * @property {string[]} on_duty
 * @property {Record<string, string>} staff
 */

/** @typedef {{at: number, said: string, care?: string, tone: string, patient: string | null}} Happened */

export {};
