// Part of the bundle, and all of it that Node.js parses when it starts: see `withCompiledCode` in bundle.ts.

/** A program as text, which gives the function that runs it. */
export interface Program {
  /** Of the file of its compiled code, and in stack traces. */
  readonly name: string;
  /** Another one for each text: V8 takes any code that was made of a text as long. */
  readonly id: string;
  readonly text: string;
}

/** After a start so long, ms, all was compiled that a start needs, and V8 has not thrown any of it away yet. */
const KEPT_AFTER_MS = 10_000;

/** Code is kept anew where there is so much more of it: a daemon that has joined a swarm since runs more of its program. */
const GROWTH = 1.1;

/** Of the digest that stands before the code. V8 checks nothing, and crashes on what is damaged. */
const DIGEST_BYTES = 32;

type Main = (...given: readonly unknown[]) => unknown;

/**
 * Gives the function of a program, with the code that V8 compiled for it in an earlier process where `NODE_COMPILE_CACHE` names a
 * directory. Node.js keeps only what it compiles before anything runs, and nothing of a thread's text: a start of a manager takes a fifth
 * less of a processor than with that.
 */
export function load(program: Program): Main {
  const directory = process.getBuiltinModule('node:module').getCompileCacheDir();
  if (directory === undefined) return scriptOf(program).runInThisContext();
  const { main, keep } = compiled(program, directory);
  setTimeout(keep, KEPT_AFTER_MS).unref();
  return main;
}

/** `keep` writes down what is compiled by then. Whatever is wrong with the directory or its file costs time and nothing else. */
export function compiled(program: Program, directory: string): { readonly main: Main; keep(): Promise<void> } {
  const file = `${directory}/${program.name}.code`;
  const kept = readCode(file, program.id);
  const script = scriptOf(program, kept);
  const keptBytes = script.cachedDataRejected === false ? (kept?.length ?? 0) : 0;
  return {
    main: script.runInThisContext(),
    keep: async () => {
      const code = script.createCachedData();
      if (code.length > keptBytes * GROWTH) await writeCode(file, program.id, code);
    },
  };
}

function scriptOf({ name, text }: Program, cachedData?: Buffer) {
  const { Script } = process.getBuiltinModule('node:vm');
  return new Script(text, { filename: name, cachedData });
}

function readCode(file: string, id: string): Buffer | undefined {
  let bytes: Buffer;
  try {
    bytes = process.getBuiltinModule('node:fs').readFileSync(file);
  } catch {
    return undefined; // Most likely the first start: it is compiled as it is needed.
  }
  const code = bytes.subarray(DIGEST_BYTES);
  return digestOf(id, code).equals(bytes.subarray(0, DIGEST_BYTES)) ? code : undefined;
}

async function writeCode(file: string, id: string, code: Buffer): Promise<void> {
  const { writeFile, constants } = process.getBuiltinModule('node:fs/promises');
  const flag = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NOFOLLOW;
  try {
    await writeFile(file, [digestOf(id, code), code], { flag, mode: 0o600 });
  } catch {
    // What is written in part, as on a full disk, does not fit its digest, and the next process tries again.
  }
}

function digestOf(id: string, code: Buffer): Buffer {
  return process.getBuiltinModule('node:crypto').createHash('sha256').update(id).update(code).digest();
}
