import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { History } from './history.ts';

const one = { from: '0', to: '1' };
const two = { from: '1', to: '2' };

describe('a history is linearizable', () => {
  test('when reads show what was written before', () => {
    const history = new History('0');
    const before = history.read('x', 'a');
    before.saw('0');
    history.write('x', 'a', one).done();
    history.read('x', 'b').saw('1');
    history.read('y', 'b').saw('0');
    expect(history.violations()).toEqual([]);
  });

  test('when a read shows the old or the new value while a write is under way', () => {
    const history = new History('0');
    const [early, late] = [history.read('x', 'a'), history.read('x', 'b')];
    const write = history.write('x', 'c', one);
    late.saw('1');
    write.done();
    early.saw('0');
    expect(history.violations()).toEqual([]);
  });

  test('when a write whose outcome nobody knows takes effect late, or never', () => {
    const history = new History('0');
    history.write('x', 'a', one);
    history.read('x', 'b').saw('0');
    history.read('x', 'b').saw('1');
    history.write('x', 'a', two);
    history.read('x', 'b').saw('1');
    expect(history.violations()).toEqual([]);
  });

  test('when a write rests on another one that has no answer yet', () => {
    const history = new History('0');
    const first = history.write('x', 'a', one);
    history.write('x', 'b', two).done();
    first.done();
    history.read('x', 'b').saw('2');
    expect(history.violations()).toEqual([]);
  });
});

describe('a history is not linearizable', () => {
  test('when an acknowledged write is lost', () => {
    const history = new History('0');
    history.write('x', 'a', one).done();
    history.read('x', 'b').saw('0');
    expect(history.violations()).toEqual(['x: b saw 0, after others were told of 1']);
  });

  test('when a read shows what was before the one that another read showed', () => {
    const history = new History('0');
    history.write('x', 'a', one);
    history.read('x', 'b').saw('1');
    history.read('x', 'c').saw('0');
    expect(history.violations()).toEqual(['x: c saw 0, after others were told of 1']);
  });

  test('when two writes both replaced the same value', () => {
    const history = new History('0');
    const [first, second] = [history.write('x', 'a', one), history.write('x', 'b', { from: '0', to: '2' })];
    first.done();
    second.done();
    expect(history.violations()).toEqual(['x: b was told that 0 became 2, after others were told of 1']);
  });

  test('when a refused write is seen, or a value that nobody wrote', () => {
    const history = new History('0');
    history.write('x', 'a', one).refused();
    history.read('x', 'b').saw('1');
    history.read('y', 'b').saw('7');
    expect(history.violations()).toHaveLength(2);
  });
});

/** What one client does next: begin something, take effect, hear the answer. */
const steps = fc.array(fc.record({ client: fc.nat(3), isWrite: fc.boolean(), isLost: fc.boolean() }), {
  maxLength: 60,
});

test('what one object did at one moment after the other is always linearizable, whenever the answers come', () => {
  fc.assert(
    fc.property(steps, (drawn) => {
      const history = new History('0');
      let value = '0';
      /** Of each client, what is still to be done of its operation. */
      const next = new Map<number, (() => void)[]>();
      for (const [number, { client, isWrite, isLost }] of drawn.entries()) {
        const rest = next.get(client)?.shift();
        if (rest !== undefined) {
          rest();
          continue;
        }
        const by = `client ${client}`;
        if (!isWrite) {
          const read = history.read('x', by);
          let seen = '';
          const look = () => {
            seen = value;
          };
          next.set(client, [look, () => read.saw(seen)]);
          continue;
        }
        const change = { from: value, to: `${number + 1}` };
        const write = history.write('x', by, change);
        let isDone = false;
        const takeEffect = () => {
          isDone = value === change.from;
          if (isDone) value = change.to;
        };
        next.set(client, [takeEffect, () => !isLost && (isDone ? write.done() : write.refused())]);
      }
      expect(history.violations()).toEqual([]);
    }),
  );
});
