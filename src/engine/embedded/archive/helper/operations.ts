import { join } from 'node:path/posix';
import { RucheError, unreachable } from '../../../../base/index.ts';
import type { TaskChannel } from '../../../../os/index.ts';
import { embeddedError } from '../../errors.ts';
import { displayName, toRawName } from '../../rootfs/descriptors.ts';
import { writeChangeLayer, writeChangeList } from './changes.ts';
import { writeCopyLayer } from './copy-layer.ts';
import { type Entry, FileTree } from './file-tree.ts';
import { checkWrite, resolveMounts } from './mounts.ts';
import { ArchiveWriter } from './pack.ts';
import type { ArchiveRequest, FileInfo, RequestedPath } from './protocol.ts';
import { fileError } from './tools.ts';
import type { Location } from './tree.ts';
import { unpack } from './unpack.ts';

/** Performs one request of the archive helper. */
export async function perform(request: ArchiveRequest, channel: TaskChannel<FileInfo>): Promise<void> {
  const { operation } = request;
  try {
    await performOperation(request, channel);
  } catch (cause) {
    if (operation.kind === 'export' || operation.kind === 'changes') throw fileError(cause, '/');
    if (operation.kind === 'copy') throw fileError(cause, operation.destination);
    throw fileError(cause, operation.kind === 'write' ? operation.path : operation.requested.path);
  }
}

async function performOperation(
  { tree: description, operation }: ArchiveRequest,
  channel: TaskChannel<FileInfo>,
): Promise<void> {
  const tree = new FileTree(description.root);
  const mountPoints = resolveMounts(tree, description.mounts);
  const writer = new ArchiveWriter(tree, channel.sendData);
  switch (operation.kind) {
    case 'stat':
    case 'read': {
      const { requested } = operation;
      using location = tree.resolve(requested.path, { followLast: requested.isDirectory });
      using entry = location && tree.open(location.directory, location.name);
      if (location === undefined || entry === undefined) throw missingError(requested.path, description.name);
      checkRequested(entry, requested);
      const linkTarget = entry.stats.isSymbolicLink() ? displayName(finalTarget(tree, location)) : '';
      const { size, mode, mtimeMs } = entry.stats;
      channel.sendValue({ sizeBytes: Number(size), mode: Number(mode), modifiedAtMs: Number(mtimeMs), linkTarget });
      if (operation.kind === 'stat') return;
      const isAdded = await writer.add(location.directory, location.name, toRawName(requested.name));
      if (!isAdded)
        throw embeddedError('container-file-failed', {
          path: displayName(entry.path),
          reason: 'it is a socket or was removed',
        });
      return writer.finish();
    }
    case 'copy':
      return await writeCopyLayer(tree, operation, channel.sendData);
    case 'changes': {
      const write = operation.format === 'list' ? writeChangeList : writeChangeLayer;
      return await write(tree, operation.roots, channel.sendData);
    }
    case 'export': {
      using root = tree.ensureDirectory('/', () => undefined);
      await writer.addContents(root, '');
      return writer.finish();
    }
    case 'write': {
      using directory = tree.find(operation.path);
      if (directory === undefined) throw missingError(operation.path, description.name);
      checkRequested(directory, { path: operation.path, isDirectory: true });
      const check = (path: string, isDirectory: boolean) =>
        checkWrite(mountPoints, description.readOnly, path, isDirectory);
      check(directory.path, true);
      return await unpack(tree, directory.path, channel.input, { ...operation, check });
    }
    default:
      return unreachable(operation);
  }
}

function missingError(path: string, name: string): RucheError {
  return embeddedError('container-path-missing', { path: displayName(path), name });
}

function checkRequested(entry: Entry, { path, isDirectory }: Omit<RequestedPath, 'name'>): void {
  if (entry.isKernelFile) throw embeddedError('container-path-virtual', { path: displayName(path) });
  if (isDirectory && !entry.stats.isDirectory())
    throw embeddedError('container-path-not-directory', { path: displayName(path) });
}

/** Returns the final target of a symlink. If that cannot be resolved, as for a loop, returns the direct target. */
function finalTarget(tree: FileTree, { directory, name, path }: Location<Entry>): string {
  try {
    using target = tree.resolve(path, { followLast: true });
    if (target !== undefined) return target.path;
  } catch (cause) {
    if (!(cause instanceof RucheError)) throw cause;
  }
  const target = tree.readLink(directory, name) ?? '';
  return join(target.startsWith('/') ? '/' : directory.path, target);
}
