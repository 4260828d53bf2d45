// Generates TypeScript declarations from JSDoc.

import { createRequire } from "node:module"
import { basename, join } from "node:path"

/**
 * Returns the declarations of the entry points and of the modules that those refer to, by name. The linter checks the types.
 * @param {string} directory has node_modules
 * @param {string[]} entryPoints
 * @returns {Map<string, string>}
 */
export function declarations(directory, entryPoints) {
  const ts = createRequire(join(directory, "package.json"))("typescript-5")
  const program = ts.createProgram(entryPoints, {
    strict: true, allowJs: true, checkJs: true, noCheck: true, declaration: true, emitDeclarationOnly: true,
    target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.NodeNext,
    types: ["node"], typeRoots: [join(directory, "node_modules", "@types")],
  })
  const all = new Map()
  const { diagnostics } = program.emit(undefined, (path, text) => all.set(basename(path, ".d.mts"), text))
  if (diagnostics.length > 0) throw new Error(ts.formatDiagnostics(diagnostics, ts.createCompilerHost({})))
  const needed = new Set(entryPoints.map((path) => basename(path, ".mjs")))
  for (const name of needed) {
    for (const { fileName } of ts.preProcessFile(all.get(name)).importedFiles) {
      if (fileName.startsWith(".")) needed.add(basename(fileName, ".mjs"))
    }
  }
  return new Map([...needed].map((name) => [name, all.get(name)]))
}
