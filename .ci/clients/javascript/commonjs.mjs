// Converts the package's ES modules to CommonJS. They all end up in one directory. It knows only the forms of import and
// export that they use.

/** @param {string} module */
export function commonJS(module) {
  const exported = []
  const code = module
    .replace(/^ *\/\*\*[^]*?\*\/\n+/gm, (comment) => (comment.indexOf("*/") === comment.lastIndexOf("*/") ? "" : comment))
    .replace(/^import (.+) from "(.+)"$/gm, (_, names, path) => {
      return `const ${names.replaceAll(" as ", ": ")} = require("${path.replace(/^\.\.\//, "./").replace(/\.mjs$/, ".cjs")}")`
    })
    .replace(/^export ((?:async )?(?:class|function|const) (\w+))/gm, (_, declaration, name) => {
      exported.push(name)
      return declaration
    })
  const unknown = /^(import|export)\b.*/m.exec(code)
  if (unknown) throw new Error(`cannot convert to CommonJS: ${unknown[0]}`)
  return `"use strict"\n\n${code}\nmodule.exports = { ${exported.join(", ")} }\n`
}

/** @param {string} declaration */
export function commonJSDeclaration(declaration) {
  return declaration.replace(/"\.\.?\/([\w-]+)\.mjs"/g, '"./$1.cjs"')
}
