// Runs a program from the compressed files in the bundle's archive. See docs/design/packaging.md#the-bundle.
import { load, RUNTIME } from './compiled-code.ts';

/** The name of the archive, which lies beside the loader. Its first line is a `FileIndex` in JSON, and the files follow. */
export const ARCHIVE_NAME = 'ruche.pack';

/** The position of a compressed file, in bytes after the archive's first line. */
export interface FileEntry {
  readonly start: number;
  readonly end: number;
  /** The size of the file after decompression. */
  readonly bytes: number;
  /** A hash of the file's content. */
  readonly id: string;
}

/** Lists the bundle's files by kind and name. */
export interface FileIndex {
  /** Pairs of a command line's first one or two arguments and the name of its program. */
  readonly programsByArgument: ReadonlyArray<readonly [string, string]>;
  /** The program for all other arguments. */
  readonly defaultProgram: string;
  readonly programs: Readonly<Record<string, FileEntry>>;
  readonly libraries: Readonly<Record<string, FileEntry>>;
  readonly helpers: Readonly<Record<string, FileEntry>>;
  readonly dashboard: FileEntry;
  /** V8's code for the startup of some programs, and the `RUNTIME` that compiled it. */
  readonly precompiled: { readonly runtime: string; readonly programs: Readonly<Record<string, FileEntry>> };
}

/** Marks a library that an import statement names. Such a library is loaded when one of its exports is first used. */
export const DEFERRED_PREFIX = 'deferred:';

/** Runs the program for this process's arguments. Every other file stays compressed until the program uses it. */
export function run(require: NodeJS.Require, url: string): void {
  const archive = readArchive();
  const endOfIndex = archive.indexOf('\n');
  const index: FileIndex = decodeOrExit(() => JSON.parse(archive.toString('latin1', 0, endOfIndex)));
  const files = archive.subarray(endOfIndex + 1);
  const decompress = ({ start, end, bytes }: FileEntry): Buffer => {
    const { zstdDecompressSync, constants } = process.getBuiltinModule('node:zlib');
    // One chunk that is larger than the file saves a copy.
    const chunkSize = bytes + constants.Z_MIN_CHUNK;
    return zstdDecompressSync(files.subarray(start, end), { chunkSize });
  };
  const read = (entry: FileEntry): string => decompress(entry).toString('latin1');

  const modules = new Map<string, { exports: object }>();
  const loadLibrary = (library: string, entry: FileEntry): object => {
    const loaded = modules.get(library);
    if (loaded !== undefined) return loaded.exports;
    const module = { exports: {} };
    const main = load({ name: `library-${library.replace('/', '-')}`, id: entry.id, text: read(entry) });
    main(requireModule, url, module, module.exports);
    modules.set(library, module);
    return module.exports;
  };
  const requireModule = (specifier: string): unknown => {
    const isDeferred = specifier.startsWith(DEFERRED_PREFIX);
    const library = isDeferred ? specifier.slice(DEFERRED_PREFIX.length) : specifier;
    const entry = index.libraries[library];
    if (entry === undefined) return require(specifier);
    if (!isDeferred) return loadLibrary(library, entry);
    return new Proxy({}, { get: (_, key) => Reflect.get(loadLibrary(library, entry), key) });
  };

  const helper = (entry: FileEntry) => ({
    id: entry.id,
    get text() {
      return read(entry);
    },
  });
  const embedded = {
    helpers: Object.fromEntries(Object.entries(index.helpers).map(([key, entry]) => [key, helper(entry)])),
    get dashboard() {
      return read(index.dashboard);
    },
  };

  const [first = '', second = ''] = process.argv.slice(2);
  const programs = new Map(index.programsByArgument);
  const name = programs.get(`${first} ${second}`) ?? programs.get(first) ?? index.defaultProgram;
  const program = index.programs[name];
  if (program === undefined) throw new Error(`the bundle has no program named ${name}`);
  const code = index.precompiled.runtime === RUNTIME ? index.precompiled.programs[name] : undefined;
  const precompiled = code && (() => decodeOrExit(() => decompress(code)));
  const text = decodeOrExit(() => read(program));
  load({ name, id: program.id, text, precompiled })(requireModule, url, embedded);
}

/** Decodes a part of the archive without which the program cannot start. */
function decodeOrExit<T>(decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    process.stderr.write(`ruche: ${ARCHIVE_NAME} is damaged (${error}); reinstall Ruche\n`);
    return process.exit(1);
  }
}

/** Reads the whole archive at once, so that a process never loads a part of the version that has replaced its own. */
function readArchive(): Buffer {
  const { existsSync, readFileSync, realpathSync } = process.getBuiltinModule('node:fs');
  const { dirname, join } = process.getBuiltinModule('node:path');
  const loader = realpathSync.native(process.argv[1] ?? '');
  const path = join(dirname(loader), ARCHIVE_NAME);
  if (existsSync(path)) return readFileSync(path);
  process.stderr.write(`ruche: ${path} is missing; reinstall Ruche, or copy that file together with ${loader}\n`);
  return process.exit(1);
}
