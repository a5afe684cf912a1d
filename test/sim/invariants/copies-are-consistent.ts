import { findCopyViolation } from '../../../src/model/index.ts';
import type { Invariant } from './invariant.ts';

const name = 'copies-are-consistent';

export const copiesAreConsistent: Invariant = {
  name,
  description: 'every write of a volume record keeps the invariants of its copies',
  observe: (world) => ({
    onCommit: ({ changes }) => {
      for (const { table, after } of changes) {
        if (table !== 'volumeRecord' || after === undefined) continue;
        const violation = findCopyViolation(after);
        if (violation !== undefined) world.fail(name, `${after.Name}: ${violation}`);
      }
    },
  }),
};
