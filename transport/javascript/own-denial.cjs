// Keeps a request from hanging if the application's onDenied does not respond.

"use strict"

const { startTimer, stopTimer } = require("./core/timers.cjs")

// A function that has returned may still respond from a callback, as res.render does. Once one has not, that is unlikely.
const FIRST_PATIENCE = 10_000
const LATER_PATIENCE = 1000
const WRITERS = ["setHeader", "setHeaders", "appendHeader", "removeHeader", "writeHead", "write", "end"]

let patience = FIRST_PATIENCE

/**
 * Sends the default denial unless the response starts soon. Call it when onDenied has returned.
 * @param {import("node:http").ServerResponse} res
 * @param {Pick<import("./admission.cjs").Admission<any>, "warnOnce">} admission
 * @param {() => void} respond
 */
function respondUnlessAnswered(res, admission, respond) {
  const isOver = () => res.headersSent || res.destroyed
  if (isOver()) return
  const timer = startTimer(() => {
    if (isOver()) return
    patience = LATER_PATIENCE
    admission.warnOnce("onDenied has not responded, so denials get the default response: respond before its promise resolves")
    const mute = () => WRITERS.forEach((name) => Reflect.set(res, name, () => res))
    res.once("finish", mute).once("close", mute) // a late response would throw in its callback, which ends the process
    respond()
  }, patience)
  res.once("close", () => stopTimer(timer))
}

module.exports = { respondUnlessAnswered }
