import { expect, test } from 'vitest';
import { inspectProcMounts } from './proc-mounts.ts';

const intact = [
  '58 40 0:45 / / rw,relatime - overlay overlay rw',
  '62 58 0:49 / /proc rw,nosuid - proc proc rw',
  '70 58 0:22 / /host/proc rw,nosuid - proc proc rw',
  '133 62 0:49 /sys /proc/sys ro,nosuid - proc proc rw',
  '136 62 0:50 /null /proc/keys rw,nosuid - tmpfs tmpfs rw',
];
const inspect = (...more: string[]) => inspectProcMounts(`${[...intact, ...more].join('\n')}\n`);

test("accepts read-only paths, masks and a bind mount of the host's /proc", () => {
  expect(inspect().exposed).toEqual([]);
});

test.each([
  ['/dev/console', '140 63 0:49 /sys/kernel/domainname /dev/console rw,nosuid - proc proc rw'],
  ['/proc/kcore', '140 62 0:49 /sys/kernel/domainname /proc/kcore ro,nosuid - proc proc rw'],
  ['/proc/irq', '140 62 0:49 /irq /proc/irq rw,nosuid - proc proc rw'],
])('reports a part of /proc that is exposed at %s', (mountPoint, line) => {
  expect(inspect(line).exposed).toEqual([mountPoint]);
});

test('reports the paths that have no mount', () => {
  const { uncovered } = inspect();
  expect(uncovered).toEqual(expect.arrayContaining(['/proc/kcore', '/proc/sysrq-trigger']));
  expect(uncovered).not.toContain('/proc/sys');
  expect(uncovered).not.toContain('/proc/keys');
});
