import { type HostState, hostPaths, type Lab, labHostAddress, type PoolStatus } from '../../lab/index.ts';
import { COMMAND } from '../../model/index.ts';

const GIB = 1024 ** 3;
/** Without a terminal, a long step prints its progress at this interval, in milliseconds. */
const LINE_INTERVAL_MS = 5_000;

/** Prints a lab's startup progress: one updating line on a terminal, and otherwise at least one line per step. */
export class Progress {
  readonly #output: Pick<NodeJS.WriteStream, 'write' | 'isTTY'>;
  readonly #startedAt: number;
  readonly #steps = new Map<string, string>();
  #printedAt: number;

  constructor(output: Pick<NodeJS.WriteStream, 'write' | 'isTTY'>, startedAt: number) {
    this.#output = output;
    this.#startedAt = startedAt;
    this.#printedAt = startedAt;
  }

  report(step: string, count: number, total: number): void {
    const seconds = ((performance.now() - this.#startedAt) / 1000).toFixed(1);
    if (this.#output.isTTY) {
      this.#steps.set(step, `${step} ${count}/${total}`);
      this.#output.write(`\r${[...this.#steps.values()].join('  ')}  ${seconds} s `);
    } else if (count === total || performance.now() - this.#printedAt >= LINE_INTERVAL_MS) {
      this.#printedAt = performance.now();
      this.#output.write(`${step} ${count}/${total} after ${seconds} s\n`);
    }
  }

  finish(): void {
    if (this.#output.isTTY) this.#output.write('\n');
  }
}

/** The default lab name. */
export const DEFAULT_LAB = 'lab';

/** Formats the usage instructions for a lab. `alias` is suggested when `ruche` is not on the PATH. */
export function formatLabInstructions(lab: Lab, alias?: string): string {
  const [first] = lab.hosts;
  if (first === undefined) return '';
  const last = lab.hosts.at(-1) ?? first;
  const labFlag = lab.name === DEFAULT_LAB ? '' : ` --lab ${lab.name}`;
  const simulated = lab.simulatedWorkers ? ` and ${lab.simulatedWorkers} simulated workers` : '';
  return [
    '',
    lab.isSwarm
      ? `A swarm of ${lab.hosts.length} hosts${simulated} is ready:`
      : `${lab.hosts.length} hosts are running without a swarm:`,
    '',
    `  export DOCKER_HOST=unix://${hostPaths(lab, first).socket}`,
    ...(alias === undefined ? [] : [`  ${alias}`]),
    '',
    lab.isSwarm ? `  ${COMMAND.status}` : `  ${COMMAND.init}`,
    `  ${COMMAND.labExec}${labFlag} ${last.name} hostname`,
    `  ${COMMAND.labLs}`,
    `  ${COMMAND.labDown}${labFlag}`,
    '',
    '',
  ].join('\n');
}

/** Formats a lab as a summary line followed by one line per host. */
export function formatLab(lab: Lab, states: readonly HostState[], pools: readonly PoolStatus[] = []): string {
  const connected = pools.reduce((sum, pool) => sum + pool.connected, 0);
  const resources = [
    ...(lab.cpus > 0 ? [`${lab.cpus} CPUs`] : []),
    ...(lab.memoryBytes > 0 ? [`${(lab.memoryBytes / GIB).toFixed(1)} GiB`] : []),
  ];
  const details = [
    ...(resources.length > 0 ? [`each host has ${resources.join(' and ')}`] : []),
    ...(lab.simulatedWorkers ? [`${connected} of ${lab.simulatedWorkers} simulated workers connected`] : []),
    ...(lab.partition !== undefined ? [`partitioned ${lab.partition}`] : []),
    ...(lab.builder !== undefined ? ['setup incomplete'] : []),
  ];
  const rows = states.map(({ host, isUp, role = host.role }) => [
    host.name,
    role,
    labHostAddress(lab, host),
    isUp ? 'up' : 'down',
    `unix://${hostPaths(lab, host).socket}`,
  ]);
  const widths = [0, 1, 2, 3].map((at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
  const lines = rows.map((row) => `  ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  ')}`);
  return `${[[lab.name, ...details].join('; '), ...lines].join('\n')}\n`;
}

/** Returns what `ruche lab ls --json` prints about a lab. */
export function summarizeLab(lab: Lab, states: readonly HostState[]) {
  const Hosts = states.map(({ host, isUp, role = host.role }) => ({
    Name: host.name,
    Role: role,
    Addr: labHostAddress(lab, host),
    State: isUp ? 'up' : 'down',
    Socket: hostPaths(lab, host).socket,
  }));
  return { Name: lab.name, Hosts };
}
