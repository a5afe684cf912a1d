import { everyNodeLoop } from '../global/index.ts';
import type { Loop } from '../runtime/loop.ts';
import { isGlobalJob } from '../tasks/index.ts';
import { decideJobOnNode } from './global.ts';

/** Brings each global job to one completion on each node that it belongs on. */
export function globalJobLoop(): Loop {
  return everyNodeLoop({
    name: 'global-job',
    isMine: isGlobalJob,
    onNode: decideJobOnNode,
    onChangedNode: decideJobOnNode,
  });
}
