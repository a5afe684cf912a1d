/** Reads the files of a project directory from their image and their secrets. `cli/everyday/deploy/directories/pack.ts` writes that image. */
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer, json } from 'node:stream/consumers';
import { computeDigest, type ImageSource, parseDigest, readContents } from '../../images/index.ts';
import { BARE_HEADER, END_OF_ARCHIVE, encodeHeader, padding, readTar } from '../../images/tar/index.ts';
import { isProjectManifest, MAX_MANIFEST_BYTES, type ProjectEntry, type ProjectFileSet } from '../../model/index.ts';
import { refused } from '../errors.ts';

/** Finds a manager that has an image. */
export type OpenImage = (id: string, signal: AbortSignal) => Promise<ImageSource>;

export interface FileListing {
  readonly version: string;
  readonly entries: readonly ProjectEntry[];
}

export interface OpenFileSet extends FileListing {
  /** The digests of the image's layers. */
  readonly layers: readonly string[];
  /** Yields a tar archive with the contents of some entries, which are named by their digests. They are not verified. */
  read(entries: readonly ProjectEntry[]): AsyncIterable<Uint8Array>;
}

/** Identifies the files without reading their image, so that a restart needs no manager. */
export function versionOf({ directory, privateFiles }: ProjectFileSet): string {
  const digests = Array.from(privateFiles, ([path, bytes]) => `${path} ${hash('sha256', bytes)}`);
  return hash('sha256', JSON.stringify([directory.Image, digests.sort()]));
}

/** @throws {RucheError} `volume-operation-refused` unless the image has the files of a directory of that stack. */
export async function openFileSet(
  files: ProjectFileSet,
  openImage: OpenImage,
  signal: AbortSignal,
): Promise<OpenFileSet> {
  const { directory, stack, privateFiles } = files;
  const version = versionOf(files);
  if (directory.Image === undefined)
    return { version, entries: listSingleFiles(files), layers: [], read: () => archiveOf(privateFiles.values(), []) };
  const source = await openImage(directory.Image, signal);
  const { layers } = await readContents(source, parseDigest(directory.Image, 'the image ID'), signal);
  const invalid = () => refused(`the image ${directory.Image} does not have files of the stack ${stack}`);
  const [first] = layers;
  if (first === undefined || first.sizeBytes > MAX_MANIFEST_BYTES) throw invalid();
  const layer = await buffer(source.read(first.digest, signal));
  const manifest = computeDigest(layer) === first.digest ? await parseFirstFile(layer) : undefined;
  if (!isProjectManifest(manifest) || manifest.stack !== stack) throw invalid();

  const entries = manifest.entries.map((entry) => {
    const bytes = entry.kind === 'file' ? privateFiles.get(entry.path) : undefined;
    return bytes === undefined ? entry : { ...entry, content: hash('sha256', bytes), sizeBytes: bytes.length };
  });
  const read = (requested: readonly ProjectEntry[]) => {
    const indexes = new Set(requested.map((entry) => entry.layer));
    const needed = layers.filter((_, index) => indexes.has(index));
    return archiveOf(
      privateFiles.values(),
      needed.map(({ digest }) => source.read(digest, signal)),
    );
  };
  return { version, entries, layers: layers.map(({ digest }) => digest), read };
}

/** Lists the files of a directory that consists only of secrets and configs. A file of root belongs to the task's user. */
function listSingleFiles({ privateFiles, attributes }: ProjectFileSet): ProjectEntry[] {
  const files = [...privateFiles].flatMap(([path, bytes]): ProjectEntry[] => {
    const file = attributes?.get(path);
    if (file === undefined || path.includes('/')) return [];
    const { mode, uid, gid } = file;
    const content = { content: hash('sha256', bytes), sizeBytes: bytes.length };
    return [{ path, kind: 'file', mode, ...content, ...(uid !== 0 && { owner: { uid, gid } }) }];
  });
  return files.length === 0 ? [] : [{ path: '', kind: 'directory', mode: 0o755, content: '', sizeBytes: 0 }, ...files];
}

/**
 * Parses the first file of a tar archive as JSON, or returns `undefined` if it is not JSON. The parser's error is
 * dropped, because it would quote a file that may belong to another stack.
 */
async function parseFirstFile(archive: Buffer): Promise<unknown> {
  for await (const { body } of readTar(Readable.from([archive]))) return await json(body()).catch(() => undefined);
  return undefined;
}

async function* archiveOf(
  files: Iterable<Uint8Array>,
  layers: ReadonlyArray<AsyncIterable<Buffer>>,
): AsyncGenerator<Uint8Array> {
  for (const bytes of files)
    yield* [
      encodeHeader({ ...BARE_HEADER, name: hash('sha256', bytes), sizeBytes: bytes.length }),
      bytes,
      padding(bytes.length),
    ];
  for (const layer of layers)
    for await (const { header, body } of readTar(layer)) {
      yield encodeHeader(header);
      yield* body();
      yield padding(header.sizeBytes);
    }
  yield END_OF_ARCHIVE;
}
