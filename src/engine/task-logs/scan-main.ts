/** The helper process that runs one scan. The daemon kills it if a pattern keeps it from showing signs of life. */
import { writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { jsonLineChunks } from '../../base/index.ts';
import { serveTask } from '../../os/index.ts';
import { runScan, type ScanJob } from './scan.ts';

const KEEPALIVE_MS = 1_000;
const OOM_KILL_FIRST = '1000';

serveTask<ScanJob, never>(async (job, channel) => {
  setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
  // The helper inherits the daemon's protection from the OOM killer, so a search could otherwise get a container killed.
  writeFileSync('/proc/self/oom_score_adj', OOM_KILL_FIRST);
  const send = (text: string) => channel.sendData(Buffer.from(text));
  setInterval(() => send('\n'), KEEPALIVE_MS);
  await runScan(job, (messages) => {
    for (const chunk of jsonLineChunks(messages)) send(chunk);
  });
});
