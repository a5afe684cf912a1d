import fc from 'fast-check';
import { expect, test } from 'vitest';
import { booksOf, NOW, rank } from '../../../test/support/control/scheduler.ts';
import { assert } from '../../base/index.ts';
import { NodeQueue } from './node-queue.ts';
import { requestKey } from './request.ts';
import { FewChooser } from './small-group.ts';

const node = fc.record({ own: fc.nat(2), others: fc.nat(4), failures: fc.constantFrom(0, 1, 5, 6) });

test('a few tasks go to nodes that are as good as those that putting all in order gives', () => {
  fc.assert(
    fc.property(fc.array(node, { minLength: 1, maxLength: 100 }), fc.integer({ min: 1, max: 5 }), (nodes, tasks) => {
      const { books, request, place } = booksOf(nodes);
      const candidates = books.eligible(request).all();
      const queue = () => new NodeQueue(candidates, request, requestKey(request), NOW);
      const few = new FewChooser(books, request, NOW);
      for (let task = 0; task < tasks; task++) {
        const chosen = few.best();
        expect(rank(chosen, request)).toEqual(rank(queue().best(), request));
        assert(chosen !== undefined, 'there is room everywhere');
        place(chosen, request);
        few.placed();
      }
    }),
  );
});
