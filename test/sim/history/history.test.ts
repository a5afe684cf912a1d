import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { History } from './history.ts';

const one = { from: '0', to: '1' };
const two = { from: '1', to: '2' };

describe('a history is linearizable', () => {
  test('when reads return the latest write', () => {
    const history = new History('0');
    const before = history.read('x', 'a');
    before.returned('0');
    history.write('x', 'a', one).done();
    history.read('x', 'b').returned('1');
    history.read('y', 'b').returned('0');
    expect(history.violations()).toEqual([]);
  });

  test('when a read returns the old or the new value while a write is in flight', () => {
    const history = new History('0');
    const [early, late] = [history.read('x', 'a'), history.read('x', 'b')];
    const write = history.write('x', 'c', one);
    late.returned('1');
    write.done();
    early.returned('0');
    expect(history.violations()).toEqual([]);
  });

  test('when a write with an unknown outcome takes effect late or never', () => {
    const history = new History('0');
    history.write('x', 'a', one);
    history.read('x', 'b').returned('0');
    history.read('x', 'b').returned('1');
    history.write('x', 'a', two);
    history.read('x', 'b').returned('1');
    expect(history.violations()).toEqual([]);
  });

  test('when a write depends on another write that has no response yet', () => {
    const history = new History('0');
    const first = history.write('x', 'a', one);
    history.write('x', 'b', two).done();
    first.done();
    history.read('x', 'b').returned('2');
    expect(history.violations()).toEqual([]);
  });
});

describe('a history is not linearizable', () => {
  test('when an acknowledged write is lost', () => {
    const history = new History('0');
    history.write('x', 'a', one).done();
    history.read('x', 'b').returned('0');
    expect(history.violations()).toEqual(['x: b returned 0, but earlier responses imply 1']);
  });

  test('when a read returns an older value than a previous read', () => {
    const history = new History('0');
    history.write('x', 'a', one);
    history.read('x', 'b').returned('1');
    history.read('x', 'c').returned('0');
    expect(history.violations()).toEqual(['x: c returned 0, but earlier responses imply 1']);
  });

  test('when two writes both replaced the same value', () => {
    const history = new History('0');
    const [first, second] = [history.write('x', 'a', one), history.write('x', 'b', { from: '0', to: '2' })];
    first.done();
    second.done();
    expect(history.violations()).toEqual(['x: b changed 0 to 2, but earlier responses imply 1']);
  });

  test('when a read returns a rejected write or a value that was never written', () => {
    const history = new History('0');
    history.write('x', 'a', one).rejected();
    history.read('x', 'b').returned('1');
    history.read('y', 'b').returned('7');
    expect(history.violations()).toHaveLength(2);
  });
});

/** Each step advances one client: it sends a request, the request takes effect, or the response arrives. */
const steps = fc.array(fc.record({ client: fc.nat(3), isWrite: fc.boolean(), isLost: fc.boolean() }), {
  maxLength: 60,
});

test('accepts any sequential execution, regardless of when the responses arrive', async () => {
  await fc.assert(
    fc.property(steps, (generated) => {
      const history = new History('0');
      let value = '0';
      /** The remaining steps of each client's current operation. */
      const remainingSteps = new Map<number, (() => void)[]>();
      for (const [index, { client, isWrite, isLost }] of generated.entries()) {
        const nextStep = remainingSteps.get(client)?.shift();
        if (nextStep !== undefined) {
          nextStep();
          continue;
        }
        const caller = `client ${client}`;
        if (!isWrite) {
          const read = history.read('x', caller);
          let seen = '';
          const performRead = () => {
            seen = value;
          };
          remainingSteps.set(client, [performRead, () => read.returned(seen)]);
          continue;
        }
        const change = { from: value, to: `${index + 1}` };
        const write = history.write('x', caller, change);
        let isDone = false;
        const takeEffect = () => {
          isDone = value === change.from;
          if (isDone) value = change.to;
        };
        remainingSteps.set(client, [takeEffect, () => !isLost && (isDone ? write.done() : write.rejected())]);
      }
      expect(history.violations()).toEqual([]);
    }),
  );
});
