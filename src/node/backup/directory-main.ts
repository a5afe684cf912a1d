// Entry module of the helper that accesses the directory of scheduled backups. See `BackupDirectory` for its purpose.
import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { unreachable } from '../../base/index.ts';
import { reportProgress, serveTask, type TaskChannel } from '../../os/index.ts';
import type { DirectoryOperation } from './directory.ts';

const READ_CHUNK_BYTES = 1_048_576;
/** Syncing in steps keeps the last sync of a large backup on a slow share from looking like a stall. */
const SYNC_INTERVAL_BYTES = 16 * 1_048_576;

async function write(path: string, chunks: AsyncIterable<Buffer>): Promise<void> {
  fs.rmSync(path, { force: true });
  const file = fs.openSync(path, 'wx', 0o600);
  let unsyncedBytes = 0;
  for await (const chunk of chunks) {
    fs.writeFileSync(file, chunk);
    unsyncedBytes += chunk.length;
    if (unsyncedBytes >= SYNC_INTERVAL_BYTES) {
      fs.fdatasyncSync(file);
      unsyncedBytes = 0;
    }
    reportProgress();
  }
  fs.fsyncSync(file);
  fs.closeSync(file);
}

function read(path: string, channel: TaskChannel<string>): void {
  const file = fs.openSync(path, 'r');
  const buffer = Buffer.alloc(READ_CHUNK_BYTES);
  for (let length = fs.readSync(file, buffer); length > 0; length = fs.readSync(file, buffer))
    channel.sendData(buffer.subarray(0, length));
}

serveTask<DirectoryOperation, string>(async (operation, channel) => {
  switch (operation.kind) {
    case 'list':
      fs.mkdirSync(operation.path, { recursive: true, mode: 0o700 });
      for (const name of fs.readdirSync(operation.path)) channel.sendValue(name);
      return;
    case 'write':
      return await write(operation.path, channel.input);
    case 'read':
      return read(operation.path, channel);
    case 'rename':
      fs.renameSync(operation.path, operation.to);
      return fs.fsyncSync(fs.openSync(dirname(operation.to), 'r'));
    case 'remove':
      return fs.rmSync(operation.path, { force: true });
    default:
      return unreachable(operation);
  }
});
