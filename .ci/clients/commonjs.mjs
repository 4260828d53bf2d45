// Converts one of the package's ES modules to CommonJS, from standard input to standard output.
// They all end up in one directory. It knows only the forms of import and export that they use.

import { readFileSync } from "node:fs"

const exported = []
const code = readFileSync(0, "utf8")
  .replace(/^ *\/\*\*[^]*?\*\/\n+/gm, (comment) => (comment.indexOf("*/") === comment.lastIndexOf("*/") ? "" : comment))
  .replace(/^import (.+) from "(.+)"$/gm, (_, names, path) => {
    return `const ${names.replaceAll(" as ", ": ")} = require("${path.replace(/^\.\.\//, "./").replace(/\.mjs$/, ".cjs")}")`
  })
  .replace(/^export ((?:async )?(?:class|function) (\w+))/gm, (_, declaration, name) => {
    exported.push(name)
    return declaration
  })
if (/^(import|export)\b/m.test(code)) throw new Error("unknown form of import or export")

console.log("// Generated from the ES module by `.ci/clients/lint --write`. Do not edit.")
console.log(`"use strict"\n\n${code}\nmodule.exports = { ${exported.join(", ")} }`)
