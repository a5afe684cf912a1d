import { mkdtemp, readdir, readFile, rm, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { fence, NODE, task, template } from '../../../test/support/agent/world.ts';
import type { TaskId } from '../../model/index.ts';
import { snapshotChanges } from './dirty-tracker.ts';
import { decodeState, encodeBatch, encodeStateHeader, SEED_BYTES } from './format.ts';
import type { AgentRecord, StateChange } from './state.ts';
import { fileStateStorage } from './storage.ts';

const seed = Uint8Array.from({ length: SEED_BYTES }, (_, at) => at * 7);
const record: AgentRecord = {
  nodeId: NODE,
  bootId: 'b',
  fence: fence(3),
  tasks: ['t1', 't2'].map((id) => ({ assigned: task(id), isAcknowledged: true })),
  templates: [template({ StopGracePeriod: 2n ** 60n })],
};
const t1 = 't1' as TaskId;
const running = { ...task('t1').Status, State: 'running' as const };

/** Encodes a state file with a snapshot followed by the given batches. */
function encodeFile(snapshot: AgentRecord, ...batches: ReadonlyArray<readonly StateChange[]>): Uint8Array {
  const chunks = [encodeStateHeader(seed), ...encodeBatch(seed, 1, snapshotChanges(snapshot))];
  for (const [at, changes] of batches.entries()) chunks.push(...encodeBatch(seed, at + 2, changes));
  return Buffer.concat(chunks);
}

const flipBit = (bytes: Uint8Array, at: number) => {
  const corrupted = Uint8Array.from(bytes);
  corrupted[at] = (corrupted[at] ?? 0) ^ 4;
  return corrupted;
};

const directories: string[] = [];
afterEach(async () => {
  for (const directory of directories.splice(0)) await rm(directory, { recursive: true });
});

describe('state file format', () => {
  test('round-trips a record, including big integers but excluding credentials', () => {
    const templates = record.templates.map((one) => ({ ...one, Credentials: { RegistryAuth: 'x' } }));
    expect(decodeState(encodeFile(record))).toStrictEqual({ record, truncatedBytes: 0 });
    expect(decodeState(encodeFile({ ...record, templates })).record).toStrictEqual(record);
    expect(decodeState(encodeFile({ ...record, tasks: [], templates: [] })).record.tasks).toEqual([]);
  });

  test('applies changes in order', () => {
    const { record: after } = decodeState(
      encodeFile(
        record,
        [{ statuses: [[t1, running]] }],
        [{ tasks: [{ assigned: task('t3'), isAcknowledged: false }] }, { removedTasks: ['t2' as TaskId] }],
        [{ acknowledged: [t1], removedTemplates: ['service1.1'], head: { nodeId: NODE, bootId: 'c' } }],
      ),
    );
    expect(after).toStrictEqual({
      nodeId: NODE,
      bootId: 'c',
      tasks: [
        { assigned: task('t1'), status: running, isAcknowledged: true },
        { assigned: task('t3'), isAcknowledged: false },
      ],
      templates: [],
    });
  });

  test('discards the entire final batch wherever it is truncated', () => {
    const before = encodeFile(record, [{ statuses: [[t1, running]] }]);
    const changes = [{ acknowledged: [t1] }, { removedTasks: [t1] }];
    const after = encodeFile(record, [{ statuses: [[t1, running]] }], changes);
    const expected = decodeState(before).record;
    for (let length = before.length; length < after.length; length++) {
      const truncated = decodeState(after.subarray(0, length));
      expect(truncated).toEqual({ record: expected, truncatedBytes: length - before.length });
      const zeroed = Buffer.concat([after.subarray(0, length), new Uint8Array(after.length - length)]);
      expect(decodeState(zeroed).record).toEqual(expected);
    }
    // A disk can reorder writes, so the first frame may be lost while the second is intact.
    for (let at = before.length; at < after.length; at++)
      expect(decodeState(flipBit(after, at)).record).toEqual(expected);
    expect(decodeState(after).record.tasks).toHaveLength(1);
  });

  test('rejects corruption before the final batch and explains how to recover', () => {
    const start = encodeFile(record).length;
    const bytes = encodeFile(record, [{ statuses: [[t1, running]] }], [{ acknowledged: [t1] }]);
    const last = encodeFile(record, [{ statuses: [[t1, running]] }]).length;
    for (let at = 0; at < last; at++) {
      const expectDecode = expect(() => decodeState(flipBit(bytes, at)));
      if (at === 4) expectDecode.toThrow(/version 7.*run the daemon version that wrote it, or move the file aside/);
      else expectDecode.toThrow(/move it aside/);
    }
    for (let length = 0; length < start; length++)
      expect(() => decodeState(bytes.subarray(0, length))).toThrow(/move it aside/);
  });

  test('does not mistake user data in a task for a later frame', () => {
    const otherSeed = Uint8Array.from({ length: SEED_BYTES }, () => 1);
    const planted = Buffer.concat([...encodeBatch(otherSeed, 9, [{ acknowledged: [t1] }])]).toString('latin1');
    const before = encodeFile(record);
    const after = encodeFile(record, [{ templates: [template({ Env: [planted] })] }]);
    expect(decodeState(flipBit(after, before.length + 1)).record).toEqual(record);
  });
});

describe('fileStateStorage', () => {
  test('starts empty, stores replaced and appended data, and is readable only by its owner', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-agent-'));
    directories.push(directory);
    const path = join(directory, 'agent');
    const storage = fileStateStorage(path);
    const chunks = (...texts: string[]) => texts.map((text) => Buffer.from(text));
    expect(await storage.read()).toBeUndefined();
    await storage.replace(chunks('one', ' two'));
    await storage.append(chunks(' three', ' four'));
    await storage.append(chunks(' five'));
    expect(await readFile(path, 'utf8')).toBe('one two three four five');
    await storage.replace(chunks('new'));
    await storage.append(chunks('er'));
    await storage.close();
    expect(Buffer.from((await storage.read()) ?? []).toString()).toBe('newer');
    expect((await stat(path)).mode & 0o777).toBe(0o600);
    expect(await readdir(directory)).toEqual(['agent']);
  });
});
