import { describe, expect, test } from 'vitest';
import { recordForTest } from '../../../../test/support/engine/embedded/containers.ts';
import { type ContainerPhase, type ContainerRecord, decodeRecord, encodeRecord } from './record.ts';
import { decideRecovery, type ObservedState } from './recovery.ts';

const BOOT = 'boot-1';
const record = (state: ContainerPhase): ContainerRecord =>
  recordForTest({ create: { Image: 'i', HostConfig: { Memory: 2n ** 53n } }, state });
const baseline: ObservedState = {
  isSameBoot: true,
  isMonitorAlive: false,
  exit: undefined,
  oomKilled: false,
  runtime: undefined,
  monitor: undefined,
  now: 5_000_000,
  bootedAtMs: 1_000_000,
};
const monitor = { pid: 7, startTicks: '9' };
const running = { kind: 'running', startedAt: '1970-01-01T00:00:01Z', bootId: BOOT, pid: 8, monitor } as const;
const starting = { kind: 'starting', bootId: BOOT, at: '1970-01-01T00:00:01Z' } as const;
const exit = { code: 42, atNs: 2_500_000_000n };
const decide = (state: ContainerPhase, observed: Partial<ObservedState>) =>
  decideRecovery(record(state), { ...baseline, ...observed }, BOOT);

describe('container recovery', () => {
  test.each([{ kind: 'creating' }, { kind: 'removing' }] as const)('discards a container in phase $kind', (phase) => {
    expect(decide(phase, {})).toEqual({ kind: 'discard' });
  });

  test('keeps created and exited containers regardless of the observed state', () => {
    for (const phase of [
      { kind: 'created' },
      { kind: 'exited', startedAt: 'x', finishedAt: 'y', exitCode: 3, oomKilled: false },
    ] as const)
      expect(decide(phase, { exit })).toEqual({ kind: 'keep', phase });
  });

  test('discards an auto-remove container unless it is running or belongs to a task', () => {
    const withRemoval = (state: ContainerPhase, Labels = {}): ContainerRecord => ({
      ...record(state),
      create: { Image: 'i', Labels, HostConfig: { AutoRemove: true } },
    });
    const exited = { kind: 'exited', startedAt: 'x', finishedAt: 'y', exitCode: 3, oomKilled: false } as const;
    for (const phase of [exited, { kind: 'created' }, starting, running] as const)
      expect(decideRecovery(withRemoval(phase), baseline, BOOT)).toEqual({ kind: 'discard' });
    const isMonitorAlive = { ...baseline, isMonitorAlive: true };
    expect(decideRecovery(withRemoval(running), isMonitorAlive, BOOT)).toEqual({ kind: 'keep', phase: running });
    const Labels = { 'com.docker.swarm.task.id': 't1' };
    expect(decideRecovery(withRemoval(exited, Labels), baseline, BOOT)).toEqual({ kind: 'keep', phase: exited });
  });

  test('adopts a running container whose monitor is alive', () => {
    expect(decide(running, { isMonitorAlive: true })).toEqual({ kind: 'keep', phase: running });
  });

  test('records the real exit code, time and OOM status of a container that exited, even across a reboot', () => {
    for (const isSameBoot of [true, false])
      expect(decide(running, { exit, oomKilled: true, isSameBoot })).toEqual({
        kind: 'transition',
        clean: true,
        phase: {
          kind: 'exited',
          startedAt: running.startedAt,
          finishedAt: '1970-01-01T00:00:02.5Z',
          exitCode: 42,
          oomKilled: true,
        },
      });
  });

  test('never reports a finish time before the start time', () => {
    const early = { code: 0, atNs: 998_000_000n };
    expect(decide(running, { exit: early })).toMatchObject({ phase: { finishedAt: running.startedAt } });
  });

  test('reports exit code 255 with a reason and cleans up when the monitor was lost', () => {
    expect(decide(running, {})).toMatchObject({
      clean: true,
      phase: {
        exitCode: 255,
        error: expect.stringContaining('monitor was killed'),
        finishedAt: '1970-01-01T01:23:20Z',
      },
    });
  });

  test('reports exit code 255, no later than the boot time, for a container that ran before a reboot', () => {
    expect(decide(running, { isSameBoot: false, isMonitorAlive: true })).toMatchObject({
      phase: {
        exitCode: 255,
        error: expect.stringContaining('host was restarted'),
        finishedAt: '1970-01-01T00:16:40Z',
      },
    });
  });

  test('adopts a starting container that runs, records one that exited, and resets any other to created', () => {
    expect(decide(starting, { monitor, runtime: { status: 'running', pid: 8 } })).toEqual({
      kind: 'transition',
      clean: false,
      phase: { ...running, startedAt: starting.at },
    });
    // The container has just exited, and its exit code has not been written yet.
    expect(decide(starting, { monitor, runtime: { status: 'stopped', pid: 0 } })).toEqual({
      kind: 'transition',
      clean: false,
      phase: { ...running, startedAt: starting.at, pid: 0 },
    });
    expect(decide(starting, { exit })).toMatchObject({ clean: true, phase: { kind: 'exited', exitCode: 42 } });
    for (const observed of [
      {},
      { monitor, runtime: { status: 'created', pid: 8 } },
      { isSameBoot: false, monitor, runtime: { status: 'running', pid: 8 } },
    ])
      expect(decide(starting, observed)).toEqual({ kind: 'transition', clean: true, phase: { kind: 'created' } });
  });
});

describe('container record', () => {
  const before = record(running);
  const text = encodeRecord(before);

  test('round-trips through encoding and rejects another format version', () => {
    const after = { ...before, create: { Image: 'i', HostConfig: { Memory: 2 ** 53 } } };
    expect(decodeRecord(text, before.id, '/p')).toEqual(after);
    const newer = text.replace('"version":1', '"version":2');
    expect(() => decodeRecord(newer, before.id, '/p')).toThrow('/p has format 2');
  });

  test('distinguishes corruption from a version mismatch', () => {
    const corrupt = [
      '',
      text.slice(0, -10),
      '[]',
      'null',
      '{}',
      '\0'.repeat(100),
      ...['name', 'image', 'state', 'mounts'].map((name) => text.replace(`"${name}":`, '"other":')),
      text.replace('"kind":"running"', '"kind":"flying"'),
      text.replace('"version":1', '"version":"x"'),
    ];
    for (const corruptText of corrupt)
      expect(() => decodeRecord(corruptText, before.id, '/p')).toThrow(
        expect.objectContaining({ code: 'engine-record-corrupt' }),
      );
    expect(() => decodeRecord(text, 'b'.repeat(64), '/p')).toThrow(`the record belongs to container ${before.id}`);
  });
});
