import { addressOf, type HostState, type Lab, pathsOf } from '../lab/index.ts';

const GIB = 1024 ** 3;

/** Says how far a lab is: on a terminal in one line that is written over, else one line for each step that is done. */
export class Progress {
  readonly #output: Pick<NodeJS.WriteStream, 'write' | 'isTTY'>;
  readonly #beganAt: number;
  readonly #done = new Map<string, string>();

  constructor(output: Pick<NodeJS.WriteStream, 'write' | 'isTTY'>, beganAt: number) {
    this.#output = output;
    this.#beganAt = beganAt;
  }

  tell(step: string, count: number, total: number): void {
    const seconds = ((performance.now() - this.#beganAt) / 1000).toFixed(1);
    if (this.#output.isTTY) {
      this.#done.set(step, `${step} ${count}/${total}`);
      this.#output.write(`\r${[...this.#done.values()].join('  ')}  ${seconds} s `);
    } else if (count === total) this.#output.write(`${step} ${count}/${total} after ${seconds} s\n`);
  }

  end(): void {
    if (this.#output.isTTY) this.#output.write('\n');
  }
}

/** The name of a lab that was given none. */
export const DEFAULT_LAB = 'lab';

/** What to do with a lab that is ready. `alias`: the line by which a shell knows `ruche`, where no such command is on the path. */
export function labGreeting(lab: Lab, alias?: string): string {
  const [first] = lab.hosts;
  if (first === undefined) return '';
  const last = lab.hosts.at(-1) ?? first;
  const named = lab.name === DEFAULT_LAB ? '' : ` --lab ${lab.name}`;
  return [
    '',
    lab.isSwarm ? `${lab.hosts.length} hosts are one swarm:` : `${lab.hosts.length} hosts are up, in no swarm:`,
    '',
    `  export DOCKER_HOST=unix://${pathsOf(lab, first).socket}`,
    lab.isSwarm ? '  docker node ls' : '  docker swarm init',
    '',
    ...(alias === undefined ? [] : [`  ${alias}`]),
    `  ruche lab exec${named} ${last.name} docker ps`,
    '  ruche lab ls',
    `  ruche lab down${named}`,
    '',
    '',
  ].join('\n');
}

/** A lab and its hosts, one line each. */
export function formatLab(lab: Lab, states: readonly HostState[]): string {
  const offers = [
    ...(lab.cpus > 0 ? [`${lab.cpus} processors`] : []),
    ...(lab.memoryBytes > 0 ? [`${(lab.memoryBytes / GIB).toFixed(1)} GiB`] : []),
  ];
  const about = [
    ...(offers.length > 0 ? [`each host offers ${offers.join(' and ')}`] : []),
    ...(lab.partition !== undefined ? [`parted ${lab.partition}`] : []),
    ...(lab.builder !== undefined ? ['not finished'] : []),
  ];
  const rows = states.map(({ host, isUp, role = host.role }) => [
    host.name,
    role,
    addressOf(lab, host),
    isUp ? 'up' : 'down',
    `unix://${pathsOf(lab, host).socket}`,
  ]);
  const widths = [0, 1, 2, 3].map((at) => Math.max(...rows.map((row) => row[at]?.length ?? 0)));
  const lines = rows.map((row) => `  ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join('  ')}`);
  return `${[[lab.name, ...about].join('; '), ...lines].join('\n')}\n`;
}
