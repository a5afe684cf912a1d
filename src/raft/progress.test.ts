import { describe, expect, test } from 'vitest';
import { Inflights, Progress } from './progress.ts';
import { DEFAULT_SETTINGS } from './settings.ts';

const snapshot = { index: 50, term: 1, configuration: { voters: ['a'], learners: [], outgoingVoters: [] } };

describe('progress', () => {
  test('enters replicate once the logs are known to match', () => {
    const progress = new Progress(10, DEFAULT_SETTINGS);
    progress.reject(9, 4);
    expect([progress.state, progress.next]).toEqual(['probe', 5]);
    progress.accept(4);
    expect([progress.state, progress.match, progress.next]).toEqual(['replicate', 4, 5]);
  });

  test('ignores stale rejections', () => {
    const progress = new Progress(10, DEFAULT_SETTINGS);
    progress.accept(9);
    progress.sentEntries(12, 1);
    progress.reject(8, 2);
    expect([progress.state, progress.next]).toEqual(['replicate', 13]);
    progress.reject(12, 9);
    expect([progress.state, progress.next]).toEqual(['probe', 10]);
    progress.reject(11, 9);
    expect(progress.next).toBe(10);
  });

  test('suspects loss when heartbeats are answered but the match index does not advance', () => {
    const progress = new Progress(10, DEFAULT_SETTINGS);
    progress.accept(9);
    progress.onHeartbeatResponse(false);
    expect(progress.isLossSuspected).toBe(false);
    progress.onHeartbeatResponse(false);
    expect(progress.isLossSuspected).toBe(true);
    progress.accept(10);
    expect(progress.isLossSuspected).toBe(false);
  });

  test('never moves the next index below the match index', () => {
    const progress = new Progress(10, DEFAULT_SETTINGS);
    progress.accept(9);
    progress.sentEntries(20, 1);
    progress.disconnected();
    expect([progress.state, progress.next]).toEqual(['probe', 10]);
    progress.startSnapshot(snapshot, 15);
    progress.reject(50, 3);
    expect(progress.state).toBe('snapshot');
    progress.endSnapshot();
    expect([progress.state, progress.next]).toEqual(['probe', 10]);
  });
});

describe('the in-flight window', () => {
  test('fills by count or by bytes, and frees up on acknowledgment', () => {
    const window = new Inflights(3, 100);
    for (const last of [1, 2, 3]) window.add(last, 1);
    expect(window.isFull).toBe(true);
    window.acknowledge(2);
    expect([window.isFull, window.count]).toEqual([false, 1]);
    window.add(4, 100);
    expect(window.isFull).toBe(true);
    window.acknowledge(4);
    expect([window.isFull, window.count]).toEqual([false, 0]);
  });
});
