// Compiles the programs, libraries and helpers of the bundle. See embedded-files.ts, and `withCompiledCode` in bundle.ts.

/** The source of a program, which evaluates to its main function. */
export interface Program {
  /** Used for the cache file name and in stack traces. */
  readonly name: string;
  /** Must be unique per source text, because V8 accepts cached code for any source of the same length. */
  readonly id: string;
  readonly text: string;
  /** Returns the startup code that the build compiled for this runtime. It is used until the cache has better code. */
  readonly precompiled?: (() => Buffer) | undefined;
}

/**
 * Delay before the cache is saved, in milliseconds. By then, V8 has compiled all startup code and has not yet discarded
 * any of it.
 */
const SAVE_DELAY_MS = 10_000;

/**
 * The cache is rewritten when the compiled code has grown by this factor, for example after the daemon has joined a
 * swarm.
 */
const REWRITE_GROWTH_FACTOR = 1.1;

/** Size of the digest that precedes the code. V8 does not validate cached code and crashes if it is corrupt. */
const DIGEST_BYTES = 32;

/** Identifies the V8 build that can run compiled code. V8 does not check the architecture itself. */
export const RUNTIME = `${process.versions.v8} ${process.platform} ${process.arch}`;

type Main = (...args: readonly unknown[]) => unknown;

/**
 * Returns a program's main function, using code cached by an earlier process if `NODE_COMPILE_CACHE` is set.
 *
 * The built-in cache of Node.js only stores code compiled before execution starts, and none for threads that run from a
 * string. Compared with it, this cache reduces a manager's startup CPU time by 20%.
 */
export function load(program: Program): Main {
  const directory = process.getBuiltinModule('node:module').getCompileCacheDir();
  if (directory === undefined) return createScript(program, program.precompiled?.()).runInThisContext();
  const { main, save } = compileWithCache(program, directory);
  setTimeout(save, SAVE_DELAY_MS).unref();
  return main;
}

/**
 * Compiles a program with its cached code. `save` writes the code compiled so far. Cache errors only cost time and
 * never cause a failure.
 */
export function compileWithCache(program: Program, directory: string): { readonly main: Main; save(): Promise<void> } {
  const file = `${directory}/${program.name}.code`;
  const cached = readCode(file, program.id) ?? program.precompiled?.();
  const script = createScript(program, cached);
  const cachedBytes = script.cachedDataRejected === false ? (cached?.length ?? 0) : 0;
  return {
    main: script.runInThisContext(),
    save: async () => {
      const code = script.createCachedData();
      if (code.length > cachedBytes * REWRITE_GROWTH_FACTOR) await writeCode(file, program.id, code);
    },
  };
}

function createScript({ name, text }: Program, cachedData?: Buffer) {
  const { Script } = process.getBuiltinModule('node:vm');
  return new Script(text, { filename: name, cachedData });
}

function readCode(file: string, id: string): Buffer | undefined {
  let bytes: Buffer;
  try {
    bytes = process.getBuiltinModule('node:fs').readFileSync(file);
  } catch {
    return undefined; // Probably the first start. V8 compiles the code on demand.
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
    // A partial write, as on a full disk, fails the digest check, and the next process tries again.
  }
}

function digestOf(id: string, code: Buffer): Buffer {
  return process.getBuiltinModule('node:crypto').createHash('sha256').update(id).update(code).digest();
}
