import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { assert } from '../base/index.ts';
import { daemonError, readConfiguration } from '../daemon/index.ts';
import {
  type DaemonSource,
  findLab,
  followLab,
  type Host,
  hostCommand,
  hostOf,
  hostsOf,
  KEPT_IMAGES,
  killHosts,
  type Lab,
  type LabWish,
  labError,
  listLabs,
  parseGroups,
  parseSize,
  partLab,
  pathsOf,
  raiseLab,
  removeLab,
  renewHosts,
  requireMachine,
  requireName,
  requireNoBuilder,
  restartHosts,
  roleOf,
  statesOf,
} from '../lab/index.ts';
import { spawn } from '../os/index.ts';
import { aliasOfRuche, ownCommand } from './executable.ts';
import { DEFAULT_LAB, formatLab, labGreeting, Progress } from './lab-output.ts';

interface UpFlags {
  readonly lab: string;
  readonly managers: string;
  readonly workers: string;
  readonly cpus: string;
  readonly memory: string;
  readonly names?: string;
  readonly swarm: boolean;
  readonly keepImages?: true;
  readonly run?: string;
  readonly attach?: true;
}

interface LabFlag {
  readonly lab?: string;
}

const which = ['--lab <name>', 'which lab, where there are several'] as const;

/** `ruche lab`: a cluster of several hosts on this machine. */
export function registerLab(program: Command): void {
  const lab = program
    .command('lab')
    .description('a cluster of several hosts on this machine')
    .enablePositionalOptions();
  lab
    .command('up')
    .description('build a lab with its swarm, or start what is down of it')
    .option('--lab <name>', 'its name', DEFAULT_LAB)
    .option('--managers <number>', 'hosts that manage the swarm', '3')
    .option('--workers <number>', 'other hosts', '5')
    .option('--cpus <number>', 'processors that each host offers; 0: all', '0')
    .option('--memory <size>', 'memory that each host offers, as 4g; 0: all', '0')
    .option('--names <a,b,…>', 'names of the hosts, managers first, instead of node1, node2, …')
    .option('--no-swarm', 'daemons only: make the swarm yourself')
    .option('--keep-images', `keep its images for the next such lab, in ${KEPT_IMAGES}`)
    .option('--run <command>', 'run a command once it is up, for which docker speaks to it; the lab goes if that fails')
    .option('--attach', 'stay, and take it down at Ctrl-C')
    .action(up);
  lab.command('ls').description('list labs and their hosts').action(list);
  lab
    .command('exec <host> [command...]')
    .description('run a command on a host, where docker speaks to its daemon; a shell without one')
    .option(...which)
    .passThroughOptions()
    .action(execute);
  lab
    .command('partition <hosts...>')
    .description('part hosts into groups that do not reach each other: node1 node2 / node3')
    .option('--one-way', 'what a group sends to those after it is lost, the other direction arrives')
    .option(...which)
    .action(async (words: string[], flags: LabFlag & { oneWay?: true }) => {
      const found = await labOf(flags);
      await partLab(found, parseGroups(found, words), flags.oneWay === true);
    });
  lab
    .command('heal')
    .description('let all hosts reach each other again')
    .option(...which)
    .action(async (flags: LabFlag) => partLab(await labOf(flags), [], false));
  lab
    .command('kill <hosts...>')
    .description('cut the power of hosts: daemon and containers end at once')
    .option(...which)
    .action(async (names: string[], flags: LabFlag) => {
      const found = await labOf(flags);
      await killHosts(found, hostsNamed(found, names));
      process.stderr.write(`without power: ${names.join(', ')}\n`);
    });
  lab
    .command('start [hosts...]')
    .description('start hosts that are down, with what they had; all of them without a name')
    .option(...which)
    .action(start);
  lab
    .command('restart [hosts...]')
    .description('restart daemons one after the other, with this version of Ruche, while containers run on')
    .option(...which)
    .action(async (names: string[], flags: LabFlag) => {
      const found = await labOf(flags);
      await renewHosts(found, hostsNamed(found, names), await daemonSource());
    });
  lab
    .command('down')
    .description('end a lab and remove all of it')
    // Not the only one that there is: it may be somebody else's, and can't be had back.
    .option('--lab <name>', 'which lab', DEFAULT_LAB)
    .option('--all', 'all labs of this machine')
    .action(down);
}

async function up(flags: UpFlags): Promise<void> {
  await requireMachine();
  const wish: LabWish = {
    name: requireName(flags.lab),
    hosts: hostsOf(count('--managers', flags.managers), count('--workers', flags.workers), flags.names?.split(',')),
    cpus: amount('--cpus', flags.cpus),
    memoryBytes: parseSize(flags.memory),
    isSwarm: flags.swarm,
    keepsImages: flags.keepImages === true,
  };
  const stop = new AbortController();
  // Again and again changes nothing: what is left half-way would have to be removed by hand.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => stop.abort(labError('lab-interrupted')));
  const wasUp = await isUp(wish.name);
  const progress = new Progress(process.stderr, performance.now());
  const source = await daemonSource();
  const raised = await raiseLab(wish, {
    ...source,
    signal: stop.signal,
    onProgress: (...step) => progress.tell(...step),
  });
  progress.end();
  const said = flags.run === undefined ? '' : await runFor(raised, flags.run, { signal: stop.signal, isMade: !wasUp });
  process.stdout.write(labGreeting(raised, aliasOfRuche()) + said);
  if (flags.attach !== true) return;
  if (wasUp) {
    process.stdout.write('It was up before, and stays. `ruche lab down` takes it down.\n');
    return;
  }
  const lastsUntil = await followLab(raised);
  process.stdout.write('Ctrl-C takes it down.\n');
  if (!(await lastsUntil(stop.signal))) {
    process.stderr.write('\nit was taken down from elsewhere\n');
    return;
  }
  process.stderr.write('\ntaking it down\n');
  await removeLab(raised);
}

/** Gives what a command prints. One that fails takes the lab along that was made for it. */
async function runFor(
  lab: Lab,
  command: string,
  { signal, isMade }: { readonly signal: AbortSignal; readonly isMade: boolean },
): Promise<string> {
  const [first] = lab.hosts;
  assert(first !== undefined, 'a lab has a manager');
  const child = spawn('sh', ['-c', command], { stdio: ['ignore', 'pipe', 'inherit'], env: environmentOf(lab, first) });
  const end = () => void child.kill();
  signal.addEventListener('abort', end);
  if (signal.aborted) end();
  const [said, [status]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  if (status === 0 && !signal.aborted) return said;
  if (isMade) await removeLab(lab);
  signal.throwIfAborted();
  throw labError('lab-command-failed', { command, why: `it ended with ${status ?? 'a signal'}` });
}

/** Of commands for which docker speaks to a host's daemon. */
function environmentOf(lab: Lab, host: Host): NodeJS.ProcessEnv {
  const { DOCKER_CONTEXT: _, ...environment } = process.env;
  return { ...environment, DOCKER_HOST: `unix://${pathsOf(lab, host).socket}` };
}

/** Whether nothing is to be started: another terminal may have the lab, and takes it down. */
async function isUp(name: string): Promise<boolean> {
  const lab = (await listLabs()).find((each) => each.name === name);
  return lab !== undefined && (await statesOf(lab)).every((host) => host.isUp);
}

async function list(): Promise<void> {
  await requireMachine();
  const labs = await listLabs();
  const texts = await Promise.all(
    labs.map(async (lab) => {
      const states = (await statesOf(lab)).map(async (state) => {
        const role = await roleOf(lab, state.host);
        return { ...state, ...(role !== undefined && { role }) };
      });
      return formatLab(lab, await Promise.all(states));
    }),
  );
  process.stdout.write(texts.length === 0 ? 'there is no lab: ruche lab up makes one\n' : texts.join('\n'));
}

async function execute(name: string, command: string[], flags: LabFlag): Promise<void> {
  const lab = await labOf(flags);
  const host = hostOf(lab, name);
  const [first, ...rest] = command.length > 0 ? command : [process.env.SHELL ?? 'sh'];
  // Whoever runs it by npm has no `ruche` on the path.
  const given = first === 'ruche' ? [...(await daemonSource()).program, ...rest] : [first ?? '', ...rest];
  const [program = '', ...args] = hostCommand(lab, host, given);
  // An interrupt from the terminal is the command's, which may go on.
  process.on('SIGINT', () => undefined);
  const child = spawn(program, args, { stdio: 'inherit', env: environmentOf(lab, host) });
  const [status]: unknown[] = await once(child, 'exit');
  process.exitCode = typeof status === 'number' ? status : 128;
}

async function start(names: string[], flags: LabFlag): Promise<void> {
  const lab = await labOf(flags);
  const started = await restartHosts(lab, hostsNamed(lab, names), await daemonSource());
  process.stderr.write(`started: ${started.map(({ name }) => name).join(', ') || 'none, all were up'}\n`);
}

/** All of a lab when none is named. */
function hostsNamed(lab: Lab, names: readonly string[]): readonly Host[] {
  return names.length === 0 ? lab.hosts : names.map((name) => hostOf(lab, name));
}

async function down(flags: LabFlag & { readonly all?: true }): Promise<void> {
  await requireMachine();
  const labs = flags.all === true ? await listLabs() : [await findLab(flags.lab)];
  for (const lab of labs) {
    requireNoBuilder(lab);
    await removeLab(lab);
    process.stderr.write(`lab "${lab.name}" is gone\n`);
  }
}

/** A lab that is to be changed. */
async function labOf({ lab }: LabFlag): Promise<Lab> {
  await requireMachine();
  return findLab(lab);
}

/** Daemons of this very program, which ask the registries that the machine's own would. */
async function daemonSource(): Promise<DaemonSource> {
  const { group, insecureRegistries, registryMirrors, logLevel } = await readConfiguration(undefined);
  return {
    program: ownCommand,
    common: { group, insecureRegistries, registryMirrors, logLevel },
  };
}

function count(flag: string, text: string): number {
  const value = amount(flag, text);
  if (!Number.isInteger(value))
    throw daemonError('flag-value-wrong', { flag, expected: 'a whole number', value: text });
  return value;
}

function amount(flag: string, text: string): number {
  const value = Number(text);
  if (text.trim() === '' || !(value >= 0))
    throw daemonError('flag-value-wrong', { flag, expected: 'a number', value: text });
  return value;
}
