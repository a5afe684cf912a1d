import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BuildLog } from './log.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function openLog(isTTY = false) {
  const written: string[] = [];
  return { written, log: new BuildLog({ isTTY, columns: 8, write: (text) => written.push(text) }) };
}

test('an unchanged build prints one line', () => {
  const { log, written } = openLog();
  log.write('Step 1\n');
  log.replaceWith('unchanged');
  log.flush();
  expect(written).toEqual(['unchanged\n']);
  expect(vi.getTimerCount()).toBe(0);
});

test('a slow build prints all of its output, in order', () => {
  const { log, written } = openLog();
  log.write('Step 1\n');
  vi.runAllTimers();
  log.write('Step 2\n');
  expect(written).toEqual(['Step 1\n', 'Step 2\n']);
});

test('a terminal shows the latest line, and never wraps it', () => {
  const { log, written } = openLog(true);
  log.write('Step 1\nStep 2: RUN make\n');
  expect(written).toEqual(['\r\x1b[KStep 2:']);
});
