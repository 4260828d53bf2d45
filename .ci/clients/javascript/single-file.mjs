// Joins the modules of core into one. It keeps their text, because people read the result, and the declarations come from
// its JSDoc. It knows only the forms of import and export that they use.

import { readFileSync } from "node:fs"
import { join } from "node:path"

const IMPORT = /^import (.+) from "(.+)"\n/gm
const TYPE_IMPORT = /^\/\*\* @import .+ \*\/\n/gm
const REEXPORT = /^export \{ (.+) \} from "\.\/core\/(.+)"$/gm
const DECLARATION = /^(?:export )?((?:async )?(?:class|function\*?|const|let) (\w+))/gm

/**
 * Returns the module with the first comment and the exports of stint.mjs.
 * @param {string} directory of the source
 */
export function singleFile(directory) {
  const entry = readFileSync(join(directory, "stint.mjs"), "utf8")
  const reexports = [...entry.matchAll(REEXPORT)]
  const publicNames = new Set(reexports.flatMap(([, names]) => names.split(", ")))
  /** @type {Map<string, Set<string>>} the import clauses for each of Node.js's modules */
  const builtins = new Map()
  /** @type {Map<string, string>} the file that declares each name */
  const homes = new Map()
  const seen = new Set()
  /** @type {string[]} in the order in which Node.js would run them */
  const sections = []

  /** @param {string} file */
  function visit(file) {
    if (seen.has(file)) return
    seen.add(file)
    const path = join(directory, "core", file)
    const text = readFileSync(path, "utf8")
    for (const [line, clause, from] of text.matchAll(IMPORT)) {
      if (from.startsWith("node:")) builtins.set(from, (builtins.get(from) ?? new Set()).add(clause))
      else if (/^\.\/[\w-]+\.mjs$/.test(from) && /^\{ \w+(, \w+)* \}$/.test(clause)) visit(from.slice(2))
      else throw new Error(`${path}: ${line.trim()}: import only from node: and from core, and rename nothing of core`)
    }
    const code = text.replace(IMPORT, "").replace(TYPE_IMPORT, "").replace(/\n{3,}/g, "\n\n")
    const unknown = /^(import|export)\b.*/m.exec(code.replace(DECLARATION, ""))
    if (unknown) throw new Error(`${path}: ${unknown[0]}: write an import on one line, and export only declarations`)
    if (!code.startsWith("// ")) throw new Error(`${path}: start with a comment that says what it does`)
    sections.push(`// ${"-".repeat(127)}\n// ${file}: ` + code.slice(3).replace(DECLARATION, (_, declaration, name) => {
      if (homes.has(name)) throw new Error(`${path}: ${homes.get(name)} has ${name} too: rename one, because stint.mjs has both`)
      homes.set(name, path)
      return publicNames.has(name) ? `export ${declaration}` : declaration
    }))
  }

  for (const [, , file] of reexports) visit(file)
  const imports = [...builtins.keys()].sort().flatMap((from) => importsOf(from, [...builtins.get(from) ?? []]))
  return [entry.slice(0, entry.indexOf("*/\n") + 3), imports.join(""), ...sections].join("\n")
}

/**
 * Merges the named imports from one module.
 * @param {string} from
 * @param {string[]} clauses
 */
function importsOf(from, clauses) {
  const names = new Set(clauses.filter((clause) => clause.startsWith("{")).flatMap((clause) => clause.slice(2, -2).split(", ")))
  const merged = clauses.filter((clause) => !clause.startsWith("{"))
  if (names.size > 0) merged.push(`{ ${[...names].sort().join(", ")} }`)
  return merged.map((clause) => `import ${clause} from "${from}"\n`)
}
