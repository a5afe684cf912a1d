import { computeDigest } from '../digest.ts';
import { encodeImageConfig } from '../documents/image-config.ts';
import { MEDIA_TYPES } from '../documents/manifest.ts';
import { hostPlatform } from '../documents/platform.ts';
import type { ArchiveBlob, ArchiveImage } from '../operations/archive-writer.ts';
import { applyChanges } from '../operations/changes.ts';
import { parseReference, withDefaultTag } from '../reference.ts';
import { BARE_HEADER } from '../tar/header.ts';
import { folderFiles } from './folder.ts';
import { directory, type LayerFile, packLayer } from './layer.ts';
import { programFiles } from './programs.ts';

/** The files to put in an image. */
export interface PackedFiles {
  readonly folder: string;
  /** The directory in the image that receives the folder's contents. */
  readonly destination: string;
  /** Host executables to include, by name or path. */
  readonly programs: readonly string[];
  /** The directories to search for the executables, in PATH format. */
  readonly searchPath: string;
}

/** The names and runtime configuration of an image. */
export interface PackedImage {
  /** Zero or more names in the form `name[:tag]`. */
  readonly names: readonly string[];
  /** Dockerfile instructions, as accepted by `docker import -c`. */
  readonly changes: readonly string[];
}

/**
 * Builds images without a base image, from a folder and from host executables with their shared libraries.
 *
 * All of the images contain the same files. The executables form a separate layer, which is shared by images that need
 * the same ones. The build is reproducible: the same files produce the same images.
 */
export async function packImages(from: PackedFiles, images: readonly PackedImage[]): Promise<readonly ArchiveImage[]> {
  // Parse names and instructions first, so that a mistake fails before the slow file reads.
  const specs = images.map(({ names, changes }) => ({
    names: names.map((name) => withDefaultTag(parseReference(name))),
    run: applyChanges({}, changes),
  }));
  const programs = await Promise.all(from.programs.map((program) => programFiles(program, from.searchPath)));
  const baseLayerFiles = [...BASE_FILES, ...programs.flat()];
  const folder = await folderFiles(from.folder, from.destination);
  const layers = [await packLayer(baseLayerFiles), await packLayer(withTmpMode(folder))];
  const created = latestModificationTime([...baseLayerFiles, ...folder]);
  const content = {
    ...hostPlatform(),
    created,
    diffIds: layers.map(({ digest }) => digest),
    history: ['executables and their libraries', 'folder contents'].map((createdBy) => ({
      created,
      createdBy,
      isEmptyLayer: false,
    })),
  };
  return specs.map(({ names, run }) => ({
    config: configBlob(encodeImageConfig({ ...content, run })),
    names,
    layers,
  }));
}

/** The directory for temporary files, in which every user can write. */
const TMP = directory('tmp/', 0o1777);

/**
 * Gives `/tmp` its usual mode if the folder's layer contains it, because that layer overrides the first one. The folder
 * may be copied to `/tmp/x`, or have a `tmp` from a Git checkout, which records no modes of directories.
 */
function withTmpMode(files: readonly LayerFile[]): readonly LayerFile[] {
  const { name } = TMP.header;
  if (!files.some(({ header }) => header.name.startsWith(name))) return files;
  return [TMP, ...files.filter(({ header }) => header.name !== name)];
}

/** Files that programs expect: users and groups, a lookup order with /etc/hosts before DNS, and /tmp. */
const BASE_FILES: readonly LayerFile[] = [
  textFile('etc/passwd', 'root:x:0:0:root:/:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n'),
  textFile('etc/group', 'root:x:0:\nnogroup:x:65534:\n'),
  textFile('etc/nsswitch.conf', 'hosts: files dns\n'),
  TMP,
];

function textFile(name: string, text: string): LayerFile {
  const body = Buffer.from(text);
  return { header: { ...BARE_HEADER, name, sizeBytes: body.length }, body };
}

/** Returns the files' latest modification time. The current time would change the image ID on every build. */
function latestModificationTime(files: readonly LayerFile[]): string {
  const seconds = files.reduce((latest, { header }) => Math.max(latest, Number(header.modifiedAt)), 0);
  return new Date(seconds * 1000).toISOString();
}

function configBlob(bytes: Buffer): ArchiveBlob {
  const read = async function* () {
    yield bytes;
  };
  return { digest: computeDigest(bytes), sizeBytes: bytes.length, mediaType: MEDIA_TYPES.ociConfig, read };
}
