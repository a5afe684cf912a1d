import { expect, test } from 'vitest';
import { StallDetector } from './follow.ts';

/** Returns the minute in which the wait for one unready service ends. */
function minuteOfStall(
  stateAt: (minute: number) => { Reason: string; IsFetchingImage?: boolean; IsWorking?: boolean },
) {
  const detector = new StallDetector();
  return Array.from({ length: 60 }, (_, minute) => minute).find((minute) => {
    const { Reason, IsFetchingImage = false, IsWorking = false } = stateAt(minute);
    const Services = [
      { ID: 'web', Name: 'web', Unstable: 1, Down: 1, Unplaced: 0, Desired: 1, Reason, IsFetchingImage },
    ];
    return detector.isStalled({ IsWorking, Volumes: [], Services }, minute * 60_000);
  });
}

test('waits for as long as the transfer of an image advances', () => {
  expect(minuteOfStall((minute) => ({ Reason: `${Math.min(minute, 20)} MiB`, IsFetchingImage: true }))).toBe(26);
});

test('does not wait for a transfer that keeps starting over, or for changing errors', () => {
  expect(minuteOfStall((minute) => ({ Reason: `${minute % 2} MiB`, IsFetchingImage: true }))).toBe(7);
  expect(minuteOfStall((minute) => ({ Reason: `exit code ${minute}` }))).toBe(6);
});

test('gives the services their full time after a restore that started late', () => {
  expect(minuteOfStall((minute) => ({ Reason: 'starting', IsWorking: minute > 1 && minute < 20 }))).toBe(26);
});
