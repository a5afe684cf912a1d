import { nodesWithNewerData } from '../../../src/control/index.ts';
import { copyHolderOf, findCopyViolation, type Task } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { World } from '../world/world.ts';
import type { Invariant } from './invariant.ts';

const name = 'copies-are-consistent';

export const copiesAreConsistent: Invariant = {
  name,
  description:
    'every write of a volume record keeps the invariants of its copies, and no task is assigned while one of them is newer',
  observe: (world) => ({
    onCommit: ({ changes }, view) => {
      for (const { table, before, after } of changes) {
        if (table === 'task' && after?.NodeID !== undefined && before?.NodeID === undefined)
          checkAssignment(world, view, after);
        if (table !== 'volumeRecord' || after === undefined) continue;
        const violation = findCopyViolation(after);
        if (violation !== undefined) world.fail(name, `${after.Name}: ${violation}`);
      }
    },
  }),
};

function checkAssignment(world: World, view: View, { ID, Internal }: Task): void {
  for (const volume of Internal.Volumes ?? []) {
    const record = view.get('volumeRecord', volume.ID);
    if (record !== undefined && nodesWithNewerData(view, record).length > 0)
      world.fail(name, `task ${ID} starts on ${record.Name}, although another node has newer data`);
    const standby = record && world.hostOf(copyHolderOf(record));
    if ((standby?.data.generationOf(volume) ?? 0) > volume.Generation)
      world.count('branch task assigned to older data');
  }
}
