import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { createNodeSet, NOW, rank } from '../../../../test/support/control/scheduler.ts';
import { NodeQueue } from './node-queue.ts';
import { requestKey } from './request.ts';

const node = fc.record({ own: fc.nat(3), others: fc.nat(4), failures: fc.constantFrom(0, 1, 5, 6) });

test('always chooses a node that ranks as well as the best in a freshly built queue', async () => {
  await fc.assert(
    fc.property(
      fc.array(node, { minLength: 1, maxLength: 12 }),
      fc.integer({ min: 1, max: 60 }),
      fc.integer({ min: 0, max: 8 }),
      (nodes, tasks, maxReplicas) => {
        const { nodeSet, request: unlimited, assign } = createNodeSet(nodes);
        const request = { ...unlimited, requirements: { ...unlimited.requirements, maxReplicas } };
        const candidates = nodeSet.eligible(request).queue().all();
        const queue = new NodeQueue(candidates, request, requestKey(request), NOW);
        for (let task = 0; task < tasks; task++) {
          const chosen = queue.best();
          expect(rank(chosen, request)).toEqual(
            rank(new NodeQueue(candidates, request, requestKey(request), NOW).best(), request),
          );
          if (chosen === undefined) return;
          assign(chosen, request);
          queue.placed();
        }
      },
    ),
  );
});
