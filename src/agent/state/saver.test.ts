import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fence, NODE, silentLog, task, template } from '../../../test/support/agent/world.ts';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { gateOnly } from '../../../test/support/skip.ts';
import type { Random } from '../../base/index.ts';
import type { TaskId } from '../../model/index.ts';
import type { AgentStateStorage } from '../dependencies.ts';
import type { StateSource } from './dirty-tracker.ts';
import { decodeState } from './format.ts';
import { StateSaver } from './saver.ts';
import type { AgentRecord, TaskRecord } from './state.ts';

const settled = () => new Promise((resolve) => setImmediate(resolve));

/**
 * Storage whose writes block until the test finishes or fails them. A crash can leave the pending write in any state
 * that a real disk could.
 */
class SlowStorage implements AgentStateStorage {
  content: Uint8Array | undefined;
  readonly writes: Array<{ readonly kind: 'replace' | 'append'; readonly bytes: Uint8Array }> = [];
  #pending: { readonly finish: () => void; readonly fail: (error: Error) => void } | undefined;

  read = async () => this.content;
  replace = (chunks: Iterable<Uint8Array>) => this.#write('replace', chunks);
  append = (chunks: Iterable<Uint8Array>) => this.#write('append', chunks);
  close = async () => undefined;

  get isWriting(): boolean {
    return this.#pending !== undefined;
  }

  async finish(): Promise<void> {
    this.#pending?.finish();
    await settled();
  }

  async fail(): Promise<void> {
    this.#pending?.fail(new Error('disk full'));
    await settled();
  }

  /** Returns content that the next process could find after a crash. */
  afterCrash(random: Random): Uint8Array | undefined {
    const write = this.#pending === undefined ? undefined : this.writes.at(-1);
    if (write === undefined) return this.content;
    if (write.kind === 'replace') return random.below(2) === 0 ? this.content : write.bytes;
    const tail = Uint8Array.from(write.bytes.subarray(0, random.below(write.bytes.length + 1)));
    for (let sector = 0; sector < tail.length; sector += 512)
      if (random.below(2) === 0) tail.fill(0, sector, sector + random.below(512));
    return Buffer.concat([this.content ?? new Uint8Array(), tail]);
  }

  #write(kind: 'replace' | 'append', chunks: Iterable<Uint8Array>): Promise<void> {
    const bytes = Buffer.concat([...chunks]);
    this.writes.push({ kind, bytes });
    return new Promise((resolve, reject) => {
      const finish = () => {
        this.#pending = undefined;
        this.content = kind === 'replace' ? bytes : Buffer.concat([this.content ?? new Uint8Array(), bytes]);
        resolve();
      };
      const fail = (error: Error) => {
        this.#pending = undefined;
        // A failed append leaves half of its data on the disk. A failed replace leaves none.
        if (kind === 'append')
          this.content = Buffer.concat([this.content ?? new Uint8Array(), bytes.subarray(0, bytes.length >> 1)]);
        reject(error);
      };
      this.#pending = { finish, fail };
    });
  }
}

/** An in-memory state source that the test modifies. */
class MemorySource implements StateSource {
  endpointRecord = () => undefined;

  readonly tasks = new Map<TaskId, TaskRecord>();
  index = 1;
  head = () => ({ nodeId: NODE, bootId: 'b', fence: fence(this.index) });
  task = (id: TaskId) => this.tasks.get(id);
  template = () => template();
  snapshot = (): AgentRecord => ({ ...this.head(), tasks: [...this.tasks.values()], templates: [template()] });
}

function setUp() {
  const storage = new SlowStorage();
  const memory = new MemorySource();
  const clock = new ManualClock();
  const random = new SeededRandom(5);
  const saver = new StateSaver({ storage, source: () => memory, clock, random, log: silentLog });
  const put = (id: string, state: 'assigned' | 'running' = 'assigned') => {
    const assigned = task(id);
    memory.tasks.set(assigned.ID, { assigned, status: { ...assigned.Status, State: state }, isAcknowledged: false });
    if (state === 'assigned') saver.marks.markTask(assigned.ID);
    else saver.marks.markStatus(assigned.ID);
  };
  return { storage, memory, clock, saver, put };
}

describe('saving', () => {
  test('runs one write at a time and coalesces the saves requested before it starts', async () => {
    const { saver, storage, put } = setUp();
    put('a');
    const first = Promise.all([saver.save(), saver.save()]);
    await settled();
    put('b');
    const second = Promise.all([saver.save(), saver.save(), saver.save()]);
    await settled();
    expect(storage.writes).toHaveLength(1);
    await storage.finish();
    await first;
    expect(storage.writes.map(({ kind }) => kind)).toEqual(['replace', 'append']);
    await storage.finish();
    await second;
    expect(storage.writes).toHaveLength(2);
  });

  test('writes nothing when nothing changed', async () => {
    const { saver, storage, put } = setUp();
    put('a');
    const first = saver.save();
    await settled();
    await storage.finish();
    await first;
    await saver.save();
    expect(storage.writes).toHaveLength(1);
  });

  test('batches background saves into one delayed write', async () => {
    const { saver, storage, clock } = setUp();
    saver.touch();
    saver.touch();
    await settled();
    expect(storage.writes).toHaveLength(0);
    clock.advance(1000);
    await settled();
    expect(storage.writes).toHaveLength(1);
    await storage.finish();
    await saver.close();
  });

  test('flushes a scheduled save on close and closes even if the write fails', async () => {
    for (const writeFails of [false, true]) {
      const { saver, storage } = setUp();
      saver.touch();
      const closed = saver.close();
      await settled();
      expect(storage.writes).toHaveLength(1);
      await (writeFails ? storage.fail() : storage.finish());
      await closed;
    }
  });

  test('writes a change in a size that is independent of the number of tasks', async () => {
    const { saver, storage, put } = setUp();
    for (let i = 0; i < 2000; i++) put(`t${i}`);
    const first = saver.save();
    await settled();
    await storage.finish();
    await first;
    put('t7', 'running');
    const second = saver.save();
    await settled();
    await storage.finish();
    await second;
    const [snapshot, change] = storage.writes;
    expect(snapshot?.bytes.length).toBeGreaterThan(400_000);
    expect(change?.bytes.length).toBeLessThan(400);
  });

  test('replaces the file with a snapshot after a failed write', async () => {
    const { saver, storage, memory, put } = setUp();
    put('a');
    const first = saver.save();
    await settled();
    await storage.finish();
    await first;
    put('b');
    const second = saver.save();
    await settled();
    const failed = expect(second).rejects.toThrow('disk full');
    await storage.fail();
    await failed;
    const third = saver.save();
    await settled();
    await storage.finish();
    await third;
    expect(storage.writes.map(({ kind }) => kind)).toEqual(['replace', 'append', 'replace']);
    expect(decodeState(storage.content ?? new Uint8Array())).toEqual({ record: memory.snapshot(), truncatedBytes: 0 });
  });

  test('keeps the file size bounded', gateOnly, async () => {
    const { saver, storage, put } = setUp();
    let longest = 0;
    for (let i = 0; i < 6000; i++) {
      put(`t${i % 50}`, i % 100 < 50 ? 'assigned' : 'running');
      const saved = saver.save();
      await settled();
      await storage.finish();
      await saved;
      longest = Math.max(longest, storage.content?.length ?? 0);
    }
    expect(longest).toBeLessThan(400_000);
    expect(storage.writes.filter(({ kind }) => kind === 'replace').length).toBeGreaterThan(2);
  });
});

/** A change to one task's state. */
interface Change {
  readonly kind: 'put' | 'run' | 'remove' | 'acknowledge';
  readonly id: string;
}
type Action = Change | { readonly kind: 'save' | 'finish' | 'fail' };

const id = fc.constantFrom('a', 'b', 'c', 'd', 'e');
const action: fc.Arbitrary<Action> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constantFrom('put' as const, 'run' as const, 'remove' as const, 'acknowledge' as const),
      id,
    }),
  },
  { weight: 5, arbitrary: fc.record({ kind: fc.constantFrom('save' as const, 'finish' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('fail' as const) }) },
);

test('recovers the last acknowledged state or a later one after a crash at any point', async () => {
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), fc.integer(), async (actions, seed) => {
      const { saver, storage, memory, put } = setUp();
      /** Every state in order. `acknowledged` is the index of the state that the last successful save covered. */
      const states: AgentRecord[] = [memory.snapshot()];
      let acknowledged: number | undefined;
      for (const step of actions) {
        if ('id' in step) {
          change(memory, saver, put, step);
          states.push(memory.snapshot());
        } else if (step.kind === 'save') {
          const number = states.length - 1;
          const done = () => {
            acknowledged = Math.max(acknowledged ?? 0, number);
          };
          saver.save().then(done, () => 'a later save writes it');
          await settled();
        } else if (step.kind === 'finish') await storage.finish();
        else await storage.fail();
      }
      const bytes = storage.afterCrash(new SeededRandom(seed));
      const found = bytes === undefined ? undefined : sorted(decodeState(bytes).record);
      const possible = states.slice(acknowledged ?? 0).map(sorted);
      if (found === undefined) expect(acknowledged).toBeUndefined();
      else expect(possible).toContainEqual(found);
    }),
    { numRuns: 1500 },
  );
});

function change(
  memory: MemorySource,
  saver: StateSaver,
  put: (id: string, state: 'assigned' | 'running') => void,
  { kind, id: name }: Change,
): void {
  const taskId = name as TaskId;
  const existing = memory.tasks.get(taskId);
  if (kind === 'put') {
    memory.index += 1;
    saver.marks.markHead();
    put(taskId, 'assigned');
  } else if (existing === undefined) return;
  else if (kind === 'run') put(taskId, 'running');
  else if (kind === 'acknowledge') {
    memory.tasks.set(taskId, { ...existing, isAcknowledged: true });
    saver.marks.markAcknowledged(taskId);
  } else {
    memory.tasks.delete(taskId);
    saver.marks.markTask(taskId);
  }
}

function sorted(record: AgentRecord): AgentRecord {
  return { ...record, tasks: [...record.tasks].sort((a, b) => (a.assigned.ID < b.assigned.ID ? -1 : 1)) };
}
