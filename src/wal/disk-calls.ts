// The blocking file operations of `openNodeDisk`. They normally run on a disk thread.
import * as fs from 'node:fs';
import { unreachable } from '../base/index.ts';

/** Zeros are written in small chunks, because the kernel processes a whole cached chunk for every later small write. */
export const MAX_ZERO_BYTES = 64 * 1024;
const ZERO_CHUNK = new Uint8Array(MAX_ZERO_BYTES);

export type DiskCall =
  | { readonly kind: 'make-directory' | 'list' | 'remove' | 'sync-directory'; readonly path: string }
  | { readonly kind: 'rename'; readonly path: string; readonly to: string }
  | { readonly kind: 'open'; readonly path: string; readonly flags: number }
  | { readonly kind: 'size' | 'close'; readonly fd: number }
  | { readonly kind: 'truncate'; readonly fd: number; readonly sizeBytes: number }
  | { readonly kind: 'read' | 'write-zeros'; readonly fd: number; readonly offset: number; readonly length: number }
  | { readonly kind: 'sync'; readonly fd: number; readonly path: string }
  | {
      readonly kind: 'write';
      readonly fd: number;
      readonly path: string;
      readonly offset: number;
      readonly bytes: Uint8Array;
      readonly isSynced: boolean;
    };

/** An error is sent as plain data, because a thread's messages drop its `code`. */
export type DiskResult =
  { readonly value: unknown } | { readonly error: { readonly message: string; readonly code: string | undefined } };

/** Performs a call on the current thread. It does not throw. */
export function performDiskCall(call: DiskCall): DiskResult {
  try {
    return { value: perform(call) };
  } catch (cause) {
    const { message, code } = cause as NodeJS.ErrnoException;
    return { error: { message, code } };
  }
}

function perform(call: DiskCall): unknown {
  switch (call.kind) {
    case 'make-directory':
      return fs.mkdirSync(call.path, { recursive: true, mode: 0o700 });
    case 'list':
      return fs.readdirSync(call.path);
    case 'remove':
      return fs.rmSync(call.path, { force: true });
    case 'sync-directory':
      return syncDirectory(call.path);
    case 'rename':
      return fs.renameSync(call.path, call.to);
    case 'open':
      return fs.openSync(call.path, call.flags, 0o600);
    case 'size':
      return fs.fstatSync(call.fd).size;
    case 'close':
      return fs.closeSync(call.fd);
    case 'truncate':
      return fs.ftruncateSync(call.fd, call.sizeBytes);
    case 'read':
      return read(call.fd, call.offset, call.length);
    case 'write-zeros':
      return write(call.fd, call.offset, ZERO_CHUNK.subarray(0, call.length));
    case 'sync':
      fs.fdatasyncSync(call.fd);
      return throwIfUnlinked(call.fd, call.path);
    case 'write':
      write(call.fd, call.offset, call.bytes);
      return call.isSynced ? throwIfUnlinked(call.fd, call.path) : undefined;
    default:
      return unreachable(call);
  }
}

function syncDirectory(path: string): void {
  const fd = fs.openSync(path, 'r');
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
}

function read(fd: number, offset: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  let filled = 0;
  while (filled < length) {
    const bytesRead = fs.readSync(fd, bytes, filled, length - filled, offset + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return bytes.subarray(0, filled);
}

function write(fd: number, offset: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length;) at += fs.writeSync(fd, bytes, at, bytes.length - at, offset + at);
}

/**
 * Throws if the file has been unlinked, because its data would be missing after a restart. The check does no disk I/O.
 *
 * It avoids `fstat` on purpose. Since Linux 6.13, reading a file's timestamps makes the next write update them. On ext4 without a
 * journal, every sync would then write the inode too.
 */
function throwIfUnlinked(fd: number, path: string): void {
  if (fs.readlinkSync(`/proc/self/fd/${fd}`).endsWith(' (deleted)'))
    throw new Error(`${path} was removed while the daemon was running`);
}
