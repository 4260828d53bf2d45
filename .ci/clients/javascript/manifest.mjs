// Derives the generated package.json files from that of the source, which knows only ES modules.

import { basename } from "node:path"

/**
 * Returns the names of the modules that users import, such as "express".
 * @param {{ exports: Record<string, string> }} source
 */
export function entryPoints(source) {
  return Object.values(source.exports).filter((path) => path.endsWith(".mjs")).map((path) => basename(path, ".mjs"))
}

/**
 * @param {Record<string, any>} source
 * @param {string} notice
 * @param {string} directory of the generated package
 * @param {{ isTop: boolean }} options whether the file is in the repository's top directory instead
 */
export function manifest(source, notice, directory, { isTop }) {
  const prefix = isTop ? `${directory}/` : ""
  const conditions = (/** @type {string} */ name) => {
    const [esm, cjs] = [`./${prefix}${name === "stint" ? "" : "javascript/"}${name}`, `./${prefix}commonjs/${name}`]
    return {
      import: { types: `${esm}.d.mts`, default: `${esm}.mjs` },
      require: { types: `${cjs}.d.cts`, default: `${cjs}.cjs` },
    }
  }
  const exports = Object.fromEntries(Object.entries(source.exports).map(([subpath, path]) => {
    return [subpath, path.endsWith(".mjs") ? conditions(basename(path, ".mjs")) : path]
  }))
  const adapters = Object.entries(exports).filter(([subpath, target]) => subpath !== "." && target.require)
  return JSON.stringify({
    "//": notice,
    ...source,
    repository: { ...source.repository, directory: isTop ? undefined : directory },
    type: isTop ? undefined : source.type,
    exports,
    files: ["stint.mjs", "stint.d.mts", "javascript", "commonjs"].map((path) => prefix + path),
    // The rest is for tools that do not read `exports`.
    main: exports["."].import.default,
    types: exports["."].import.types,
    typesVersions: { "*": Object.fromEntries(adapters.map(([subpath, target]) => [subpath.slice(2), [target.require.types]])) },
  }, null, 2) + "\n"
}
