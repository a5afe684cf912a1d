// Usage: node precompile.mjs NAME OUTPUT [ARGUMENT...]
//
// Reads the text of a bundled program from the standard input, and writes V8's code for it to the file OUTPUT. With
// arguments, it runs the program first. The code then includes the functions that this run has called.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { Script } from 'node:vm';

const [filename, output] = process.argv.splice(2, 2);
const script = new Script(readFileSync(0, 'latin1'), { filename });
process.on('exit', () => writeFileSync(output, script.createCachedData()));
if (process.argv.length > 2) {
  const require = createRequire(import.meta.url);
  // No optional library is used at startup.
  const requireModule = (name) => (isBuiltin(name) ? require(name) : {});
  script.runInThisContext()(requireModule, import.meta.url, {});
}
