// Runs a program from the compressed files that the bundle contains. See docs/decisions/74-bundle-layout.md.
import { load, RUNTIME } from './compiled-code.ts';

/** The position of a compressed file among the bundle's files, in base64 characters. */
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
  readonly programs: Readonly<Record<string, FileEntry>>;
  readonly libraries: Readonly<Record<string, FileEntry>>;
  readonly helpers: Readonly<Record<string, FileEntry>>;
  readonly dashboard: FileEntry;
  /** V8's code for the top level of some programs, and the `RUNTIME` that compiled it. */
  readonly precompiled: { readonly runtime: string; readonly programs: Readonly<Record<string, FileEntry>> };
}

/** Marks a library that an import statement names. Such a library is loaded when one of its exports is first used. */
export const DEFERRED_PREFIX = 'deferred:';

/**
 * Runs one of the bundle's programs. Every other file stays compressed until the program uses it.
 *
 * @param holder A function whose body is one comment with the files in base64. Node.js keeps the text of the bundle in
 *   memory anyway, and V8 returns a function's source without copying it. A string literal would be a second copy.
 */
export function run(name: string, holder: () => void, index: FileIndex, require: NodeJS.Require, url: string): void {
  const source = holder.toString();
  const files = source.slice(source.indexOf('/*') + 2);
  const decompress = ({ start, end, bytes }: FileEntry): Buffer => {
    const { zstdDecompressSync, constants } = process.getBuiltinModule('node:zlib');
    // One chunk that is larger than the file saves a copy.
    const chunkSize = bytes + constants.Z_MIN_CHUNK;
    return zstdDecompressSync(Buffer.from(files.slice(start, end), 'base64'), { chunkSize });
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

  const program = index.programs[name];
  if (program === undefined) throw new Error(`the bundle has no program named ${name}`);
  const code = index.precompiled.runtime === RUNTIME ? index.precompiled.programs[name] : undefined;
  const precompiled = code && (() => decompress(code));
  load({ name, id: program.id, text: read(program), precompiled })(requireModule, url, embedded);
}
