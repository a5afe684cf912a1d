import { computeDigest, digestHex } from '../../../src/images/digest.ts';
import { END_OF_ARCHIVE, encodeHeader, padding } from '../../../src/images/tar/encode.ts';
import { BARE_HEADER, type TarHeader, type TarKind } from '../../../src/images/tar/header.ts';
import { readTar } from '../../../src/images/tar/reader.ts';

/** A tar archive member. Omitted header fields get default values. */
export interface ArchiveEntry extends Partial<Omit<TarHeader, 'sizeBytes'>> {
  readonly name: string;
  readonly body?: string | Buffer;
}

/** Builds a tar archive in memory. It does not validate the members, so tests can build malformed archives. */
export function buildArchive(members: readonly ArchiveEntry[]): Buffer {
  const blocks = members.flatMap(({ body = '', ...member }) => {
    const bytes = Buffer.from(body);
    const header: TarHeader = { ...DEFAULT_HEADER, ...member, sizeBytes: bytes.length };
    return [encodeHeader(header), bytes, padding(bytes.length)];
  });
  return Buffer.concat([...blocks, END_OF_ARCHIVE]);
}

/**
 * Parses a shorthand for a member: `dir/` is a directory, `a -> b` is a symbolic link, `a => b` is a hard link, and
 * anything else is a file.
 */
export function member(shorthand: string): ArchiveEntry {
  const [, link, arrow, target] = /^(.*?) (->|=>) (.*)$/.exec(shorthand) ?? [];
  if (link !== undefined && target !== undefined) {
    return { name: link, kind: arrow === '->' ? 'symlink' : 'hardLink', linkName: target };
  }
  const kind: TarKind = shorthand.endsWith('/') ? 'directory' : 'file';
  return { name: shorthand, kind, mode: kind === 'directory' ? 0o755 : 0o644, body: kind === 'file' ? 'x' : '' };
}

/** Builds an archive in the legacy `docker save` format, with one directory per layer and `manifest.json` last. */
export function dockerSaveArchive(
  tags: readonly string[],
  layers: readonly Buffer[],
  config: object = {},
): { archive: Buffer; id: string } {
  const document = JSON.stringify({
    os: 'linux',
    architecture: 'amd64',
    ...config,
    rootfs: { type: 'layers', diff_ids: layers.map(computeDigest) },
  });
  const id = computeDigest(document);
  const files: ArchiveEntry[] = layers.map((layer, at) => ({ name: `${at}/layer.tar`, body: layer }));
  const manifest = [
    { Config: `${digestHex(id)}.json`, RepoTags: tags, Layers: layers.map((_, at) => `${at}/layer.tar`) },
  ];
  const archive = buildArchive([
    ...files,
    { name: `${digestHex(id)}.json`, body: document },
    { name: 'manifest.json', body: JSON.stringify(manifest) },
  ]);
  return { archive, id };
}

/** Yields the bytes in chunks whose size splits tar headers, as a network transfer would. */
export async function* inChunks(bytes: Buffer, chunkBytes = 700): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
}

/** Reads all members of an archive, including their contents. */
export async function readMembers(
  source: AsyncIterable<Buffer>,
): Promise<Array<{ readonly header: TarHeader; readonly body: string }>> {
  const members: Array<{ readonly header: TarHeader; readonly body: string }> = [];
  for await (const entry of readTar(source)) {
    const chunks: Buffer[] = [];
    for await (const chunk of entry.body()) chunks.push(chunk);
    members.push({ header: entry.header, body: Buffer.concat(chunks).toString('latin1') });
  }
  return members;
}

const DEFAULT_HEADER: TarHeader = { ...BARE_HEADER, modifiedAt: '1000' };
