// The form that overrides, blocks or resets the key in the panel.
"use strict";

const DURATION_UNITS = { s: SECOND, m: MINUTE, h: HOUR, d: DAY, w: 7 * DAY };

// parseDuration returns milliseconds, or 0 for a permanent change.
function parseDuration(input) {
  const text = input.trim().toLowerCase();
  if (/^(|permanent|permanently|forever|for good|no expiry)$/.test(text)) return 0;
  const compact = text.replaceAll(" ", "");
  const parts = /^(\d+[smhdw])+$/.test(compact) ? [...compact.matchAll(/(\d+)([smhdw])/g)] : [];
  const ms = sumOf(parts, ([, count, unit]) => count * DURATION_UNITS[unit]);
  if (ms === 0) throw new Error(`Invalid duration "${input}". Use a value such as 30m, 24h, 7d or 2w, or "permanent".`);
  return ms;
}

// parseLimits splits at commas, and at spaces before the next COUNT/WINDOW. Other spaces belong to
// a limit, as in "200000/month fixed_window". A comma between digits is left for the node to judge.
function parseLimits(input) {
  const limits = input.split(/(?<!\d),|,(?!\d)|\s+(?=\d[^\s,]*\/)/).map(limit => limit.trim()).filter(Boolean);
  if (limits.length === 0) throw new Error("Enter the new limits, such as 1000/1m.");
  return limits;
}

const UNTIL_REMOVED = "until someone removes it. For a temporary one, cancel and enter a duration.";

// Each change has a function that sends it, the fields of its request, and the question to ask if it is permanent.
const CHANGES = {
  override: {
    verb: "Override",
    apply: request => setRecord("override", request),
    done: "Override applied.",
    fields: form => ({
      ...chosenScope(form),
      limits: parseLimits(form.limits.value),
      ...(form.keep_others.value && { keep_others: form.keep_others.value === "true" }),
      ...(form.despite_blocks.value && { despite_blocks: true }),
      for_ms: parseDuration(form.for.value),
    }),
    confirmation: ({ key, limits }) => ({
      question: `Override the limits of ${key} permanently?`,
      consequence: `The override (${limits.join(", ")}) stays ${UNTIL_REMOVED}`,
      action: "Override permanently",
    }),
  },
  block: {
    verb: "Block",
    apply: request => setRecord("block", request),
    done: "Blocked.",
    fields: form => {
      if (chosenScope(form).policy && !isTargetDirect) throw new Error("A block denies all requests of a key. Choose “all rules” to block it.");
      return { ...scopeOfKey(isTargetDirect), for_ms: parseDuration(form.for.value) };
    },
    confirmation: ({ key }) => ({
      question: `Block ${key} permanently?`,
      consequence: `All of its requests are denied. The block stays ${UNTIL_REMOVED}`,
      action: "Block permanently",
    }),
  },
  reset: {
    verb: "Reset",
    apply: request => send("PUT", "/v1/reset", request),
    done: "Counters reset.",
    fields: form => ({ ...chosenScope(form), own_only: true }),
    confirmation: ({ key }) => ({
      question: `Reset the counters of ${key}?`,
      consequence: "Only its own counters are reset, if it has any. Those that it shares, such as the counters of an API key's customer, " +
        "stay as they are. This cannot be undone.",
      action: "Reset counters",
    }),
  },
};

function describeMatches({ callers, reached, region }) {
  if (callers) return ` This matches ${plural(callers, "caller")}.`;
  if (reached === undefined) return "";
  if (reached === 0) return ` No matching caller was seen${inRegion(region)} in the last minute.`;
  return ` This matches ${plural(reached, "caller")} seen${inRegion(region)} in the last minute.`;
}

// confirmationOf returns the question to ask before a change, or null if it needs none.
function confirmationOf(change, request, shared) {
  const permanent = request.for_ms ? null : change.confirmation(request);
  if (!shared || !permanent) return shared ?? permanent;
  return { ...permanent, consequence: `${shared.consequence} ${permanent.consequence}` };
}

onSubmit($("change"), async (form, button) => {
  const change = CHANGES[button.value];
  const [target, key] = [panelTarget, panelKey]; // another panel may open while this one waits
  try {
    const request = { key, reason: form.reason.value, ...change.fields(form) };
    const shared = await reachConfirmation(key, change.verb, scopeOfKey(isDirectPanel(key)));
    const confirmation = confirmationOf(change, request, shared);
    if (confirmation && change !== CHANGES.reset) {
      confirmation.consequence += await previewOf(button.value, request);
    }
    if (confirmation && !await confirmed(confirmation)) return;
    clearPreview();
    showResult("Sending…", "soft");
    const result = await change.apply({ ...request, key: target });
    const caveats = caveatsOf(result);
    const matches = shared && !result.callers ? "" : describeMatches(result);
    const isIncomplete = result.effect?.overruled || missedOf(result);
    const done = result.effect?.overruled ? "The override is stored, but another one wins." : change.done;
    showResult(done + matches + changesOf(result) + caveats, isIncomplete ? "denied" : "allowed");
    refresh();
  } catch (error) {
    clearPreview();
    showResult(error.message, "denied");
  }
});
