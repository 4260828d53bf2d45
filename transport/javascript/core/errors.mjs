// The ways in which a call can fail.

/** A node has rejected an item, and nothing was spent. */
export class Invalid extends TypeError {}

/** An attempt has failed. Unless its kind is "unknown", nothing was spent. */
export class Failure extends Error {
  /**
   * @param {string} message
   * @param {"unknown" | "unsent" | "busy" | "unsupported"} kind the last two are no fault of the node
   */
  constructor(message, kind) {
    super(message)
    this.kind = kind
  }
}
