// Finds the entries of a list whose patterns may match a request, without visiting the others.

"use strict"

/** @import { Pattern, Target } from "./targets.cjs" */

/**
 * A node of a tree whose first level is the host, and whose other levels are the segments of a path.
 * @template S
 * @typedef {{ entries: S[], children: Map<string | symbol, Branch<S>> }} Branch `entries` have a pattern that ends here
 */

const ANY = Symbol("wildcard")

/** @type {WeakMap<object[], Branch<any>>} A tree is built in the first outage, so other times cost nothing. */
const trees = new WeakMap()

/**
 * Returns every entry that matches one of the targets, and perhaps some that do not.
 * @template {{ match?: Pattern[] }} S
 * @param {S[]} list must not change afterward
 * @param {Target[]} targets
 * @returns {S[]}
 */
function candidatesIn(list, targets) {
  /** @type {Branch<S>} */
  const root = trees.get(list) ?? treeOf(list)
  trees.set(list, root)
  const reached = new Set([root])
  for (const { host, path } of targets) {
    let level = [root]
    for (const key of [host, ...(path?.segments.map(keyOf) ?? [])]) {
      level = level.flatMap(({ children }) => [children.get(key) ?? [], children.get(ANY) ?? []].flat())
      if (level.length === 0) break
      for (const branch of level) reached.add(branch)
    }
  }
  return [...new Set(reached.values().flatMap(({ entries }) => entries))]
}

/**
 * @template {{ match?: Pattern[] }} S
 * @param {S[]} list
 */
function treeOf(list) {
  /** @returns {Branch<S>} */
  const newBranch = () => ({ entries: [], children: new Map() })
  const root = newBranch()
  for (const entry of list) {
    if (!entry.match) root.entries.push(entry)
    for (const { host, segments } of entry.match ?? []) {
      const hostKey = !host || host.startsWith("*") ? ANY : host
      const pathKeys = segments.map((texts) => (texts.length > 1 ? ANY : keyOf(texts[0])))
      let branch = root
      for (const key of [hostKey, ...pathKeys]) {
        const child = branch.children.get(key) ?? newBranch()
        branch.children.set(key, child)
        branch = child
      }
      branch.entries.push(entry)
    }
  }
  return root
}

/**
 * Returns what all spellings of a segment have in common: they may differ in case, and in a suffix such as `.json`.
 * The lowercase form of a sigma depends on what follows it.
 * @param {string} segment
 */
function keyOf(segment) {
  return segment.split(".", 1)[0].toLowerCase().replaceAll("ς", "σ")
}

module.exports = { candidatesIn }
