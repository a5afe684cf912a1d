import { describe, expect, test } from 'vitest';
import { InFlight, Progress } from './progress.ts';
import { DEFAULT_SETTINGS } from './settings.ts';

const snapshot = { index: 50, term: 1, configuration: { voters: ['a'], learners: [], outgoingVoters: [] } };

describe('progress', () => {
  test('sends without waiting once the logs were seen to agree', () => {
    const progress = new Progress(10, DEFAULT_SETTINGS);
    progress.reject(9, 4);
    expect([progress.state, progress.next]).toEqual(['probe', 5]);
    progress.accept(4);
    expect([progress.state, progress.match, progress.next]).toEqual(['replicate', 4, 5]);
  });

  test('passes over rejections of what was sent before', () => {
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

  test('doubts that something arrived when heartbeats are answered and it is not', () => {
    const progress = new Progress(10, DEFAULT_SETTINGS);
    progress.accept(9);
    progress.heartbeatAnswered(false);
    expect(progress.isDoubted).toBe(false);
    progress.heartbeatAnswered(false);
    expect(progress.isDoubted).toBe(true);
    progress.accept(10);
    expect(progress.isDoubted).toBe(false);
  });

  test('never goes back behind what the member has', () => {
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

describe('the window', () => {
  test('is full by messages or by bytes, and opens as they are answered', () => {
    const window = new InFlight(3, 100);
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
