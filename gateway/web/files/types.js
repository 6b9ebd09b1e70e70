// What the gateway tells, as far as the page uses it. docs/verbs.md says more of each.

/** @typedef {{state: string, version: number, received: number, length: number, refusal: string | null, failed: boolean}} Update */

/** @typedef {"high" | "medium" | "low"} Priority */

/**
 * @typedef {object} Quantity
 * @property {string} name
 * @property {string} unit
 * @property {number} [value]
 * @property {string} [text]
 * @property {string} [label] the name of a coded value
 * @property {boolean} [plausible]
 * @property {string} [reason]
 */

/**
 * @typedef {object} Reading
 * @property {string} device
 * @property {Quantity} quantity
 * @property {{sign: string, text: string, mark: string}} [tile] set if the bed shows this reading for a vital sign
 * @property {number} age_ms
 * @property {boolean} current
 * @property {number | null} limit_ms
 * @property {boolean} simulated
 * @property {string} [origin] the insecure link that it came over
 */

/**
 * @typedef {object} Alarm
 * @property {number} alarm
 * @property {string | null} patient
 * @property {string | null} name
 * @property {string | null} room
 * @property {string} [phone] of who calls for help, or has no room to go to
 * @property {string} condition
 * @property {Priority} priority
 * @property {"on" | "latched" | "ack" | "off"} state
 * @property {string} since
 * @property {number} for_ms
 * @property {string | null} owner
 * @property {{with: "taken" | "asked" | "everybody" | "unanswered", by?: string, who?: string} | null} call
 * @property {string} text
 * @property {string} [what] without what is to be done
 * @property {string} [sign] as screens call it
 * @property {number} [value]
 * @property {string} [risk] what a score calls for
 * @property {number} [worst]
 * @property {boolean} [better] a score is low again, not yet for long
 * @property {string} [origin] of the value that it rests on, or what else qualifies it
 * @property {string} [ended]
 * @property {number} [count] how often its condition has occurred, if more than once
 * @property {boolean} [settling] its condition is absent at the moment
 * @property {string} [figures] the value against its limit
 * @property {string} [advice]
 * @property {string} [missing_sign]
 * @property {boolean} [reminder] it was accepted, and calls again
 * @property {string} [latch] why it is latched although no recovery was seen
 * @property {string} [latched_by]
 * @property {number} [lasted_ms] of a late episode
 */

/**
 * @typedef {object} News2
 * @property {number | null} total
 * @property {number} shown
 * @property {string} shown_risk
 * @property {string[]} missing
 * @property {string[]} due
 * @property {"rising" | "same" | "falling" | null} trend
 * @property {string | null} next
 * @property {number} scale
 * @property {boolean} [child] observations without a score
 * @property {{part: string, value: string | null, points: number | null, by: string | null, time: string | null}[]} [parts]
 * @property {Observed[]} [observed] the newest first
 */

/** @typedef {{number: number, time: string, by: string, total: number | null, risk: string, observation: Record<string, any>, withdrawn_by?: string}} Observed */

/**
 * @typedef {object} Patient
 * @property {string} id
 * @property {string | null} name
 * @property {string | null} room
 * @property {string[]} [no_alarm] signs of which somebody has switched off the alarm
 * @property {string[]} [beyond] signs that are beyond their limits, also if that is no alarm yet
 * @property {{sign: string, value: number, time: string, age_ms: number, by: string | null, beyond: boolean}[]} [spot]
 * @property {{sign: string, range: string, risk: string | null}[]} [own_limits]
 * @property {{status: string, finding: string | null, rate: number | null}} [rhythm]
 * @property {string[]} [not_monitored]
 * @property {boolean} [adult_limits] a child has the default limits
 * @property {number} [alarm_delay_ms]
 * @property {boolean} connected
 * @property {string | null} since when it connected, or was there last
 * @property {boolean} has_computer
 * @property {boolean} away
 * @property {Reading[]} readings
 * @property {string | null} without
 * @property {Alarm[]} needs
 * @property {string | null} standby_until
 * @property {number | null} vitals_age_ms
 * @property {News2} [news2]
 * @property {string | null} [question_since] since when a message of theirs waits for an answer
 * @property {string | null} [last_unread] when the clinic wrote its last message, if they have not read it
 * @property {number} told when the gateway said this, by `now()`
 */

/**
 * @typedef {object} Wearable
 * @property {string} id
 * @property {string | null} name
 * @property {string} patient
 * @property {boolean} connected
 * @property {string | null} since
 * @property {boolean} overdue
 * @property {[number, number] | null} set between samples and between uploads, in milliseconds
 * @property {string} [origin] only of an old device
 * @property {boolean} [brokered] a hospital's device
 * @property {boolean} [update_withdrawn]
 * @property {boolean} [worn_with_another]
 * @property {boolean} [has_dead_sensor]
 * @property {boolean} [kept_live]
 * @property {{sample_ms: number, upload_ms: number, battery: number | null, charging: boolean | null, waiting: number, lost: number, firmware: string, firmware_version: number, hardware: string, update: Update | null, age_ms: number} | null} status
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

/**
 * @typedef {object} Job
 * @property {string} [error_code]
 * @property {string} [error_summary]
 * @property {string} state
 * @property {string | null} patient
 * @property {string | null} device
 * @property {string | null} error
 * @property {number} remaining_s
 * @property {number} attempts
 * @property {number | null} took_ms
 * @property {string[]} actions
 */

/**
 * @typedef {object} Device
 * @property {string} id
 * @property {string} name
 * @property {string} kind
 * @property {string} state
 * @property {string} certificate_status
 * @property {string | null} patient
 * @property {string | null} server_url
 * @property {string | null} certificate_expires
 * @property {string | null} last_connected
 * @property {boolean} connected
 * @property {number | null} uptime_ms
 * @property {number} bytes_sent
 * @property {number} errors
 */

/** @typedef {{name: string, kind: string, size: number, received: number | null}} Attachment */

/**
 * @typedef {object} Message
 * @property {number} number
 * @property {string} id
 * @property {string} time
 * @property {string | null} written if that was long before
 * @property {string | null} by empty: the owner; null: the patient
 * @property {"text" | "emergency_access"} kind
 * @property {string | null} text null: withdrawn
 * @property {Attachment | null} attachment
 * @property {"waiting" | "delivered" | "read" | "withdrawn"} state
 * @property {string} state_since
 * @property {string | null} read_by
 * @property {boolean} as_notice
 * @property {boolean} waits
 */

/**
 * @typedef {object} Conversation
 * @property {string} patient
 * @property {string | null} name
 * @property {"connected" | "cannot_answer" | "away" | "none"} computer
 * @property {string | null} question_since
 * @property {Message[]} messages the oldest first
 * @property {number | null} before what to ask for to get older ones
 */

/** @typedef {{name: string, since: string, by: string, emergency_until: string | null}} Grant */
/** @typedef {{patient: string, name: string | null, whole_ward: boolean, grants: Grant[]}} Access */

export {};
