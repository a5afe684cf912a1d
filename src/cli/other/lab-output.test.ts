import { expect, test } from 'vitest';
import type { Lab } from '../../lab/index.ts';
import { DEFAULT_LAB, formatLab, formatLabInstructions, Progress } from './lab-output.ts';

const lab: Lab = {
  name: 'demo',
  number: 1,
  hosts: [
    { name: 'node1', role: 'manager' },
    { name: 'b', role: 'worker' },
  ],
  cpus: 0,
  memoryBytes: 4 * 1024 ** 3,
  isSwarm: true,
  partition: 'node1 / b',
};

test('formats a lab summary and one line per host', () => {
  const states = lab.hosts.map((host) => ({ host, isUp: host.name !== 'b' }));
  const demoted = states.map((state) => ({ ...state, role: 'worker' as const }));
  expect(formatLab(lab, demoted)).toContain('node1  worker');
  expect(formatLab(lab, states)).toBe(`demo; each host has 4.0 GiB; partitioned node1 / b
  node1  manager  198.18.1.11  up    unix:///var/lib/ruche-lab/1/node1/ruche.sock
  b      worker   198.18.1.12  down  unix:///var/lib/ruche-lab/1/b/ruche.sock
`);
});

test('includes --lab in the instructions only for a non-default lab', () => {
  expect(formatLabInstructions(lab)).toContain('ruche lab exec --lab demo b hostname');
  expect(formatLabInstructions({ ...lab, name: DEFAULT_LAB })).toContain('ruche lab exec b hostname');
});

test('updates one progress line on a terminal, and otherwise prints each completed step', () => {
  const render = (isTTY: boolean) => {
    const written: string[] = [];
    const progress = new Progress({ isTTY, write: (text: string) => written.push(text) > 0 }, performance.now());
    progress.report('daemons', 1, 2);
    progress.report('daemons', 2, 2);
    progress.finish();
    return written.map((text) => text.replace(/\d+\.\d s/, 'T'));
  };
  expect(render(true)).toEqual(['\rdaemons 1/2  T ', '\rdaemons 2/2  T ', '\n']);
  expect(render(false)).toEqual(['daemons 2/2 after T\n']);
});
