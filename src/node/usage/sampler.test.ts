import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { UsageHistory } from '../../history/usage/history.ts';
import { MAX_USAGE_SAMPLES, USAGE_INTERVAL_MS } from '../../model/index.ts';
import { type TaskContainer, UsageSampler } from './sampler.ts';

/** The kernel's files after `seconds`, for each cgroup version. */
const layouts: Record<string, (seconds: number) => Record<string, string>> = {
  v1: (seconds) => ({
    '/proc/self/mountinfo': ['cpu,cpuacct', 'memory', 'blkio']
      .map((name) => `1 2 0:3 / /cg/${name} rw shared:4 - cgroup cgroup rw,${name}`)
      .join('\n'),
    '/proc/7/cgroup': '3:cpu,cpuacct:/docker/abc\n2:memory:/docker/abc\n1:blkio:/docker/abc\n0::/\n',
    '/cg/cpu,cpuacct/docker/abc/cpuacct.usage': `${seconds * 5e8}\n`,
    '/cg/memory/docker/abc/memory.usage_in_bytes': '5000\n',
    '/cg/memory/docker/abc/memory.stat': 'inactive_file 1\ntotal_inactive_file 1000\n',
    '/cg/blkio/docker/abc/blkio.throttle.io_service_bytes_recursive': `8:0 Read ${seconds * 30}\n8:0 Write ${seconds * 40}\nTotal 9\n`,
  }),
  v2: (seconds) => ({
    '/proc/self/mountinfo': '1 2 0:3 / /cg rw - cgroup2 cgroup2 rw,nsdelegate',
    '/proc/7/cgroup': '0::/docker-abc.scope/init.scope\n',
    '/cg/docker-abc.scope/cpu.stat': `usage_usec ${seconds * 5e5}\nuser_usec 1\n`,
    '/cg/docker-abc.scope/memory.current': '5000\n',
    '/cg/docker-abc.scope/memory.stat': 'active_file 1\ninactive_file 1000\n',
    '/cg/docker-abc.scope/io.stat': `8:0 rbytes=${seconds * 30} wbytes=0 rios=1\n8:1 rbytes=0 wbytes=${seconds * 40}\n`,
  }),
};

test.each(Object.entries(layouts))(
  'derives rates from cgroup %s, and skips a process of another container',
  async (_, layout) => {
    const clock = new ManualClock(0);
    const files = (seconds: number): Record<string, string> => ({
      ...layout(seconds),
      '/proc/stat': `cpu  ${seconds * 100} 0 0 ${seconds * 100} 0 0 0 0\ncpu0 1\ncpu1 1\n`,
      '/proc/meminfo': 'MemTotal:   4 kB\nMemAvailable:   3 kB\n',
      '/proc/7/net/dev': `    lo: ${seconds} 0 0 0 0 0 0 0 ${seconds} 0\n  eth0: ${seconds * 10} 0 0 0 0 0 0 0 ${seconds * 20} 0\n`,
    });
    const archive = { add: vi.fn() };
    const sampler = new UsageSampler({
      archive,
      clock,
      log: { warn: vi.fn() },
      containers: () =>
        ['abc', 'def'].map((id) => ({ taskId: id, serviceId: 'web', containerId: id, pid: 7 }) as TaskContainer),
      disks: () => [90, 20].map((freeBytes) => ({ totalBytes: 100, freeBytes, totalInodes: 0, freeInodes: 0 })),
      read: (path) => files(clock.now() / 1_000)[path],
    });
    await sampler.sample(0);
    clock.advance(USAGE_INTERVAL_MS);
    await sampler.sample(clock.now());
    expect(sampler.history.query({ kind: 'node', id: '', maxAge: 9, origin: clock.now() }, 0)).toEqual({
      points: [{ age: 0, values: [1e9, 2e9, 1024, 4096, 80, 100] }],
      latest: [{ id: 'abc', age: 0, values: [5e8, 4000, 10, 20, 30, 40] }],
    });
    const series = new Map(Object.entries({ node: [1e9, 2e9, 1024, 4096, 80, 100], web: [5e8, 4000, 10, 20, 30, 40] }));
    expect(archive.add).toHaveBeenCalledExactlyOnceWith(USAGE_INTERVAL_MS, series);
  },
);

test('retains one hour, adds up the tasks of a service, and corrects for clock skew', () => {
  const history = new UsageHistory();
  const tasks = new Map(
    ['web', 'web', 'db'].map((serviceId, at) => [{ taskId: `t${at}`, serviceId }, [1, 2, 3, 4, 5, 6]]),
  );
  for (let count = 1; count <= 500; count++) history.add(count * USAGE_INTERVAL_MS, [], tasks);
  const query = { kind: 'service', id: 'web', maxAge: 1_000, origin: 400 * USAGE_INTERVAL_MS } as const;
  const { points, latest } = history.query(query, 100 * USAGE_INTERVAL_MS + 30);
  expect(points).toHaveLength(MAX_USAGE_SAMPLES);
  expect(points.at(-1)).toEqual({ age: 0, values: [2, 4, 6, 8, 10, 12] });
  expect(latest.map(({ id }) => id)).toEqual(['t0', 't1']);
});
