import { describe, expect, test } from 'vitest';
import { SingleFlight } from './single-flight.ts';

const never = new AbortController().signal;

describe('SingleFlight', () => {
  test('runs the work once, gives every waiter the result and progress, and replays the latest progress to late joiners', async () => {
    const singleFlight = new SingleFlight<string, number>();
    const updates: Array<[string, number]> = [];
    const blocker = Promise.withResolvers<void>();
    let runs = 0;
    const work = async (_signal: AbortSignal, report: (progress: number) => void) => {
      runs += 1;
      report(1);
      await blocker.promise;
      report(2);
      return 'done';
    };
    const first = singleFlight.run('k', { signal: never, onProgress: (value) => updates.push(['first', value]) }, work);
    await Promise.resolve();
    await Promise.resolve();
    const second = singleFlight.run(
      'k',
      { signal: never, onProgress: (value) => updates.push(['second', value]) },
      work,
    );
    blocker.resolve();
    expect(await Promise.all([first, second])).toEqual(['done', 'done']);
    expect(runs).toBe(1);
    expect(updates).toEqual([
      ['first', 1],
      ['second', 1],
      ['first', 2],
      ['second', 2],
    ]);
    await singleFlight.run('k', { signal: never, onProgress: () => undefined }, work);
    expect(runs).toBe(2);
  });

  test('continues while a waiter remains, and cancels and awaits the work when the last one aborts', async () => {
    const singleFlight = new SingleFlight<string, never>();
    const [one, two] = [new AbortController(), new AbortController()];
    let hasEnded = false;
    const work = (signal: AbortSignal) =>
      new Promise<string>((_resolve, reject) => {
        signal.addEventListener('abort', () =>
          setImmediate(() => {
            hasEnded = true;
            reject(signal.reason);
          }),
        );
      });
    const first = singleFlight.run('k', { signal: one.signal, onProgress: () => undefined }, work);
    const second = singleFlight.run('k', { signal: two.signal, onProgress: () => undefined }, work);
    one.abort(new Error('first aborted'));
    await expect(first).rejects.toThrow('first aborted');
    expect(hasEnded).toBe(false);
    two.abort(new Error('second aborted'));
    await expect(second).rejects.toThrow('second aborted');
    expect(hasEnded).toBe(true);
  });

  test('fails all waiters when the work fails, and runs it again on the next call', async () => {
    const singleFlight = new SingleFlight<string, never>();
    const wait = { signal: never, onProgress: () => undefined };
    const failing = async () => {
      throw new Error('broken');
    };
    const outcomes = await Promise.allSettled([
      singleFlight.run('k', wait, failing),
      singleFlight.run('k', wait, failing),
    ]);
    expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    expect(await singleFlight.run('k', wait, async () => 'fine')).toBe('fine');
  });
});
