import type { Loop } from '../runtime/loop.ts';
import { isGlobal } from '../tasks/index.ts';
import { decideOnChangedNode, decideOnNode } from './decide.ts';
import { everyNodeLoop } from './every-node.ts';

/** Keeps one task of each global service on each node that it belongs on. A node's change is looked at on that node alone. */
export function globalLoop(): Loop {
  return everyNodeLoop({
    name: 'global',
    isMine: isGlobal,
    onNode: decideOnNode,
    onChangedNode: decideOnChangedNode,
  });
}
