import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createNodeSet, NOW, rank } from '../../../test/support/control/scheduler.ts';
import { assert } from '../../base/index.ts';
import { NodeQueue } from './node-queue.ts';
import { requestKey } from './request.ts';
import { SmallGroupChooser } from './small-group.ts';

const node = fc.record({ own: fc.nat(2), others: fc.nat(4), failures: fc.constantFrom(0, 1, 5, 6) });

test('chooses nodes that rank as well as those from a full sort', () => {
  fc.assert(
    fc.property(fc.array(node, { minLength: 1, maxLength: 100 }), fc.integer({ min: 1, max: 5 }), (nodes, tasks) => {
      const { nodeSet, request, assign } = createNodeSet(nodes);
      const candidates = nodeSet.eligible(request).all();
      const queue = () => new NodeQueue(candidates, request, requestKey(request), NOW);
      const chooser = new SmallGroupChooser(nodeSet, request, NOW);
      for (let task = 0; task < tasks; task++) {
        const chosen = chooser.best();
        expect(rank(chosen, request)).toEqual(rank(queue().best(), request));
        assert(chosen !== undefined, 'every node must have capacity');
        assign(chosen, request);
        chooser.placed();
      }
    }),
  );
});
