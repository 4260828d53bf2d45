// The warnings of the client.

/** @param {string} text */
export function warn(text) {
  process.emitWarning(text, "Stint")
}
