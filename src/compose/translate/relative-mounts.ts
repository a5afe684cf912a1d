import { formatBytes } from '../../base/index.ts';
import { baseName, type FileInfo, relativePath, resolvePath } from '../files.ts';
import type { ComposeMount } from '../load/schema.ts';
import type { Place } from './context.ts';
import { shortHash } from './names.ts';
import { maxPayloadBytes, type Payloads, type PayloadUse, readContent } from './payloads.ts';

/** The limits of a directory that travels with the stack. Each of its files becomes an object in the Raft store. */
const MAX_DIRECTORY_ENTRIES = 100;
const MAX_DIRECTORY_BYTES = 2 * 1024 * 1024;
/** Leaves room for a hash of the path and for a version in the 64 characters of a name. */
const MAX_NAME_PREFIX_LENGTH = 40;
/** Empty files whose only purpose is to keep a directory in Git. */
const placeholders = ['.gitkeep', '.keep'];

interface MountedFile {
  readonly path: string;
  readonly target: string;
  readonly info: FileInfo;
}

/**
 * Translates a bind mount whose source is relative to the project. The nodes do not have that path, so its content
 * becomes configs, or secrets if only the owner may read it.
 *
 * @param otherTargets The paths at which the service mounts something, which hide the directory's own files there.
 */
export function translateRelativeMount(
  mount: ComposeMount,
  otherTargets: ReadonlySet<string>,
  payloads: Payloads,
  place: Place,
): PayloadUse[] {
  const { translation } = place;
  const { source = '', target, read_only } = mount;
  const shown = displayPath(source, place);
  const info = translation.files.stat(source);
  const reject = (reason: string, firstAdvice = '') => {
    const volume = slug(baseName(target)) || 'data';
    const advice = `"${volume}:${target}" for a named volume, or "/srv/${volume}:${target}" for a path on the nodes`;
    place.reject(
      info === undefined ? 'missing-file' : 'relative-bind-mount',
      `${reason}; ${firstAdvice}write ${advice}`,
    );
    return [];
  };
  if (info === undefined)
    return reject(`${shown} does not exist`, read_only ? 'create it, or ' : 'create it if it is a file, or ');
  if (info.kind === 'directory' && !read_only) {
    const readOnly = `write "${shown}:${target}:ro" to send its files with the stack, or `;
    return reject(`the nodes do not have the directory ${shown}`, readOnly);
  }
  const files = listFiles({ path: source, target, info }, otherTargets, place);
  if (typeof files === 'string') return reject(files, 'put the content into the image, or ');

  if (info.kind === 'directory')
    place.note(`The files in ${shown} travel with the stack. The image's other files in ${target} stay visible.`);
  else if (read_only) place.note(`The file ${shown} travels with the stack as a ${kindOf(info)}.`);
  else place.warn(`The file ${shown} travels with the stack as a ${kindOf(info)}, so it is read-only. Add ":ro".`);
  return files.map(({ path, target, info }) => {
    const kind = kindOf(info);
    const name = payloadName(translation.model.name, relativePath(translation.directory, path));
    payloads.add(kind, name, `path ${path}`, place, () => {
      const content = readContent(path, maxPayloadBytes[kind], place);
      const spec = { Name: name, Labels: translation.labels({}) };
      return content && { kind: 'managed', name, spec, content, origin: 'mount' };
    });
    const isExecutable = (info.mode & 0o111) !== 0;
    return { kind, name, file: { Name: target, UID: '0', GID: '0', Mode: isExecutable ? 0o555 : 0o444 } };
  });
}

/** Returns the files at or below a path, or the reason why they cannot travel. */
function listFiles(root: MountedFile, hidden: ReadonlySet<string>, place: Place): MountedFile[] | string {
  const { files } = place.translation;
  const tooLarge = `${displayPath(root.path, place)} has more than ${MAX_DIRECTORY_ENTRIES} entries or ${formatBytes(MAX_DIRECTORY_BYTES)}`;
  const found: MountedFile[] = [];
  const entries = [root];
  let totalBytes = 0;
  // The loop also visits the entries that it appends.
  for (const entry of entries) {
    const { path, target, info } = entry;
    const shown = displayPath(path, place);
    place.spend('values', 10);
    place.spend('bytes', path.length + target.length);
    // In a bind mount, a link is resolved in the container. Following it here could send any file of the client.
    if (info.isLink && entry !== root) return `${shown} is a symbolic link`;
    if (info.kind === 'other') return `${shown} is not a regular file`;
    if (info.kind === 'directory') {
      const names = files.list(path);
      if (entries.length - 1 + names.length > MAX_DIRECTORY_ENTRIES) return tooLarge;
      if (names.length === 0 && entry !== root) place.warn(`The empty directory ${shown} is left out.`);
      for (const name of names.toSorted()) {
        const child = { path: resolvePath(path, name), target: resolvePath(target, name) };
        const childInfo = files.stat(child.path);
        if (childInfo === undefined) return `${displayPath(child.path, place)} is a broken link`;
        if (!hidden.has(child.target)) entries.push({ ...child, info: childInfo });
      }
    } else if (info.sizeBytes === 0) {
      if (!placeholders.includes(baseName(path))) return `${shown} is empty, and a ${kindOf(info)} cannot be`;
      place.note(`The empty file ${shown} is left out.`);
    } else {
      totalBytes += info.sizeBytes;
      if (info.sizeBytes > maxPayloadBytes[kindOf(info)]) return `${shown} is too large for a ${kindOf(info)}`;
      if (totalBytes > MAX_DIRECTORY_BYTES) return tooLarge;
      found.push(entry);
    }
  }
  return found.length > 0 ? found : `${displayPath(root.path, place)} has no files`;
}

/** Viewers can read configs, so a file that is not readable by everyone becomes a secret. */
function kindOf({ mode }: FileInfo): 'secret' | 'config' {
  return (mode & 0o004) === 0 ? 'secret' : 'config';
}

function displayPath(path: string, place: Place): string {
  const relative = relativePath(place.translation.directory, path);
  return /^\.\.?(\/|$)/.test(relative) ? relative : `./${relative}`;
}

/** The name depends only on the path within the project, so it is the same in every checkout. */
function payloadName(stack: string, path: string): string {
  const prefix = `${stack}_${slug(baseName(path))}`.slice(0, MAX_NAME_PREFIX_LENGTH);
  return `${prefix}-${shortHash(path)}`;
}

function slug(name: string): string {
  return name.replace(/[^\w.-]+/g, '-').replace(/^[_.-]+/, '');
}
