// Resolves the test's names from files: one has a name's addresses, and another the seconds that a lookup takes.

import dns from "node:dns"
import { existsSync, readFileSync } from "node:fs"

const { lookup } = dns
dns.lookup = (name, options, done) => {
  if (!name.endsWith(".pods.test")) return lookup(name, options, done)
  const seconds = existsSync(`${name}.delay`) ? Number(readFileSync(`${name}.delay`, "utf8")) : 0
  setTimeout(() => {
    const all = readFileSync(name, "utf8").split(" ").map((address) => ({ address, family: 4 }))
    return options.all ? done(null, all) : done(null, all[0].address, 4)
  }, seconds * 1000)
}
