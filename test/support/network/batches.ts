import type { Batch } from '../../../src/network/plan/commands.ts';
import { describeRequest } from '../../../src/os/syscalls/netlink-requests.ts';

/** Returns one line for each request, line of input or awaited link of a batch. */
export function batchLines(batch: Batch): readonly string[] {
  if (batch.program === 'netlink') return batch.requests.map(describeRequest);
  return batch.program === 'wait' ? batch.links : batch.text.trimEnd().split('\n');
}
