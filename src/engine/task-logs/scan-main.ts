/** The helper process that runs one scan. The daemon kills it if a pattern keeps it from showing signs of life. */
import { constants, setPriority } from 'node:os';
import { serveTask } from '../../os/index.ts';
import { runScan, type ScanJob } from './scan.ts';

const KEEPALIVE_MS = 1_000;
/** Output is sent in pieces of about this many characters. Each piece consists of whole lines. */
const PIECE_CHARACTERS = 64 * 1024;

serveTask<ScanJob, never>(async (job, channel) => {
  setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
  const send = (text: string) => channel.sendData(Buffer.from(text));
  setInterval(() => send('\n'), KEEPALIVE_MS);
  await runScan(job, (messages) => {
    let piece = '';
    for (const message of messages) {
      piece += `${JSON.stringify(message)}\n`;
      if (piece.length < PIECE_CHARACTERS) continue;
      send(piece);
      piece = '';
    }
    if (piece !== '') send(piece);
  });
});
