import { expect, test } from 'vitest';
import { parseIoStat, parseThrottledBytes } from './stats.ts';

const entries = [
  { major: 254, minor: 16, op: 'read', value: 83_723_264 },
  { major: 254, minor: 16, op: 'write', value: 1_462_272 },
  { major: 8, minor: 0, op: 'read', value: 4096 },
  { major: 8, minor: 0, op: 'write', value: 0 },
];

test('parses bytes read and written per device from cgroup v2 io.stat', () => {
  const text =
    '254:16 rbytes=83723264 wbytes=1462272 rios=1456 wios=197 dbytes=0 dios=0\n8:0 rbytes=4096 wbytes=0 rios=1 wios=0 dbytes=0 dios=0\n';
  expect(parseIoStat(text)).toEqual(entries);
});

test('reports no counters for a cgroup v2 device without I/O', () => {
  expect(parseIoStat('254:0 \n7:1\n')).toEqual([]);
  expect(parseIoStat('')).toEqual([]);
});

test('parses cgroup v1 throttle counters and ignores the totals', () => {
  const text =
    '254:16 Read 83723264\n254:16 Write 1462272\n254:16 Sync 5\n254:16 Total 85185536\n8:0 Read 4096\n8:0 Write 0\nTotal 85189632\n';
  expect(parseThrottledBytes(text)).toEqual(entries);
  expect(parseThrottledBytes('Total 0\n')).toEqual([]);
});
