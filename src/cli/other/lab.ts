import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { assert, messageOf } from '../../base/index.ts';
import { createLog, daemonError, readConfiguration, readSettings, systemEnvironment } from '../../daemon/index.ts';
import {
  checkPrerequisites,
  type DaemonLaunchOptions,
  ensureLab,
  fetchPoolStatuses,
  fetchRole,
  findHost,
  findLab,
  getHostStates,
  type Host,
  hostCommand,
  hostPaths,
  killHosts,
  type Lab,
  type LabSpec,
  labError,
  listLabs,
  POOL_COMMAND,
  parseGroups,
  parseSize,
  partitionLab,
  planHosts,
  RETAINED_IMAGES_DIRECTORY,
  removeLab,
  requireName,
  requireNoBuilder,
  restartHosts,
  runPool,
  serveDashboard,
  upgradeHosts,
  watchLab,
  wipeHosts,
  withOwnSrv,
} from '../../lab/index.ts';
import { COMMAND } from '../../model/index.ts';
import { spawn } from '../../os/index.ts';
import { selfCommand, shellAlias } from '../shared/executable.ts';
import { type ListFlags, quietOption } from '../shared/options.ts';
import { printJson, printPlain, writeError, writeOutput } from '../shared/output.ts';
import { confirm } from '../shared/prompt.ts';
import { version } from '../shared/version.ts';
import { DEFAULT_LAB, formatLab, formatLabInstructions, Progress, summarizeLab } from './lab-output.ts';

interface UpFlags {
  readonly lab: string;
  readonly managers: string;
  readonly workers?: string;
  readonly simulatedWorkers: string;
  readonly cpus: string;
  readonly memory: string;
  readonly names?: string;
  readonly engine: string;
  readonly daemonConfig?: string;
  readonly swarm: boolean;
  readonly keepImages?: true;
  readonly separateImages?: true;
  readonly run?: string;
  readonly attach?: true;
}

interface LabFlag {
  readonly lab?: string;
}

const DEFAULT_WORKERS = 5;

const labOption = ['--lab <name>', 'Name of the lab (required if there is more than one)'] as const;

/** Registers `ruche lab`, which runs a multi-node cluster on one host. */
export function registerLab(program: Command): void {
  const lab = program
    .command('lab')
    .description('Run a multi-node test cluster on this machine')
    .enablePositionalOptions();
  lab
    .command('up')
    .description('Create a lab and its swarm, or start the stopped hosts of an existing lab')
    .option('--lab <name>', 'Name of the lab', DEFAULT_LAB)
    .option('--managers <number>', 'Number of manager hosts', '3')
    .option('--workers <number>', `Number of worker hosts (default: ${DEFAULT_WORKERS}, or 0 with simulated workers)`)
    .option('--simulated-workers <number>', 'Number of workers that join the swarm but only simulate their tasks', '0')
    .option('--cpus <number>', 'CPUs that each host advertises, or 0 for all', '0')
    .option('--memory <size>', 'Memory that each host advertises, such as 4g, or 0 for all', '0')
    .option('--names <a,b,…>', 'Comma-separated host names, managers first (default: node1, node2, ...)')
    .option('--engine <name>', 'Container engine of the hosts: embedded or docker', 'embedded')
    .option('--daemon-config <file>', 'Daemon configuration file that applies to every host')
    .option('--no-swarm', 'Start the daemons without creating a swarm')
    .option('--keep-images', `Cache the lab's images in ${RETAINED_IMAGES_DIRECTORY} for reuse by later labs`)
    .option('--separate-images', 'Give each host its own image store, as real nodes have')
    .option(
      '--run <command>',
      'Run a shell command with DOCKER_HOST set once the lab is ready; a newly created lab is removed if it fails',
    )
    .option('--attach', 'Stay in the foreground, serve the dashboard, and remove the lab on Ctrl-C')
    .action(up);
  lab
    .command('dashboard')
    .description("Serve a lab's dashboard on 127.0.0.1 until Ctrl-C, and print a one-time login link")
    .option(...labOption)
    .action(async (flags: LabFlag) => {
      const selected = await selectLab(flags);
      const waitForStop = await watchLab(selected);
      const serving = new AbortController();
      await openDashboard(selected, serving.signal);
      await waitForStop(serving.signal);
      serving.abort();
    });
  lab
    .command('ls')
    .description('List labs and their hosts')
    .option('--json', 'Print the list as JSON')
    .addOption(quietOption())
    .action(list);
  lab
    .command('exec <host> [command...]')
    .description('Run a command (default: a shell) on a lab host, with DOCKER_HOST set to its daemon')
    .option(...labOption)
    .passThroughOptions()
    .action(execute);
  lab
    .command('partition <hosts...>')
    .description('Partition the network into groups of hosts separated by /, for example: node1 node2 / node3')
    .option('--one-way', 'Drop only the packets from earlier groups to later groups')
    .option(...labOption)
    .action(async (words: string[], flags: LabFlag & { oneWay?: true }) => {
      const selected = await selectLab(flags);
      await partitionLab(selected, parseGroups(selected, words), flags.oneWay === true);
    });
  lab
    .command('heal')
    .description('Remove the network partition')
    .option(...labOption)
    .action(async (flags: LabFlag) => partitionLab(await selectLab(flags), [], false));
  lab
    .command('kill <hosts...>')
    .description('Simulate a power failure: kill the daemons and containers of the given hosts')
    .option(...labOption)
    .action(async (names: string[], flags: LabFlag) => {
      const selected = await selectLab(flags);
      await killHosts(selected, selectHosts(selected, names));
      writeError(`killed: ${names.join(', ')}\n`);
    });
  lab
    .command('wipe <hosts...>')
    .description('Simulate the loss of a disk: kill the given hosts, and delete their state, volumes and /srv')
    .option(...labOption)
    .option('-y, --yes', 'Do not prompt before deleting the data')
    .action(async (names: string[], flags: LabFlag & { readonly yes?: true }) => {
      const selected = await selectLab(flags);
      const hosts = selectHosts(selected, names);
      if (!flags.yes) await confirm(`This deletes all data of ${names.join(', ')}. Continue?`);
      await wipeHosts(selected, hosts);
      writeError(`wiped: ${names.join(', ')}\n`);
    });
  lab
    .command('start [hosts...]')
    .description('Start stopped hosts with their existing state (default: all hosts)')
    .option(...labOption)
    .action(start);
  lab
    .command('restart [hosts...]')
    .description(
      'Restart daemons one at a time with this version of Ruche while containers keep running (default: all hosts)',
    )
    .option(...labOption)
    .action(async (names: string[], flags: LabFlag) => {
      const selected = await selectLab(flags);
      await upgradeHosts(selected, selectHosts(selected, names), await daemonLaunchOptions());
    });
  lab
    .command('down')
    .description('Stop a lab and delete all of its data')
    // Do not default to the only existing lab, because it may belong to another user and removal is irreversible.
    .option('--lab <name>', 'Name of the lab', DEFAULT_LAB)
    .option('--all', 'Remove all labs on this machine')
    .action(down);
  lab.command(`${POOL_COMMAND} <directory>`, { hidden: true }).action(simulateWorkers);
}

async function up(flags: UpFlags): Promise<void> {
  const { engine } = flags;
  if (engine !== 'embedded' && engine !== 'docker')
    throw daemonError('flag-value-invalid', { flag: '--engine', expected: 'embedded or docker', value: engine });
  await checkPrerequisites(engine);
  const simulatedWorkers = parseCount('--simulated-workers', flags.simulatedWorkers);
  const defaultWorkers = simulatedWorkers > 0 ? 0 : DEFAULT_WORKERS;
  const spec: LabSpec = {
    name: requireName(flags.lab),
    hosts: planHosts(
      parseCount('--managers', flags.managers),
      flags.workers === undefined ? defaultWorkers : parseCount('--workers', flags.workers),
      flags.names?.split(','),
    ),
    simulatedWorkers,
    cpus: parseAmount('--cpus', flags.cpus),
    memoryBytes: parseSize(flags.memory),
    engine,
    isSwarm: flags.swarm,
    keepsImages: flags.keepImages === true,
    separatesImages: flags.separateImages === true,
    ...(flags.daemonConfig !== undefined && { daemonSettings: await readSettings(flags.daemonConfig) }),
  };
  const stop = new AbortController();
  // Repeated signals do not force an exit, because a half-built lab would need manual cleanup.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
    process.on(signal, () => stop.abort(labError('lab-interrupted')));
  const wasUp = await isUp(spec.name);
  const progress = new Progress(process.stderr, performance.now());
  const launchOptions = await daemonLaunchOptions();
  const lab = await ensureLab(spec, {
    ...launchOptions,
    signal: stop.signal,
    onProgress: (...step) => progress.report(...step),
  });
  progress.finish();
  const output =
    flags.run === undefined ? '' : await runCommand(lab, flags.run, { signal: stop.signal, isNew: !wasUp });
  writeOutput(formatLabInstructions(lab, shellAlias()) + output);
  if (flags.attach !== true) return;
  if (wasUp) {
    writeOutput(`The lab was already running and will stay up. To remove it, run \`${COMMAND.labDown}\`.\n`);
    if (lab.isSwarm) writeOutput(`To open its dashboard, run \`${COMMAND.labDashboard}\`.\n`);
    return;
  }
  const waitForStop = await watchLab(lab);
  // The lab is usable without its dashboard, and Ctrl-C must still remove it.
  if (lab.isSwarm)
    await openDashboard(lab, stop.signal).catch((error: unknown) =>
      writeError(`${messageOf(error)}\nTo start the dashboard again, run \`${COMMAND.labDashboard}\`.\n`),
    );
  writeOutput('Press Ctrl-C to remove the lab.\n');
  if (!(await waitForStop(stop.signal))) {
    stop.abort();
    writeError('\nthe lab was removed by another process\n');
    return;
  }
  writeError('\nremoving the lab\n');
  await removeLab(lab);
}

async function openDashboard(lab: Lab, signal: AbortSignal): Promise<void> {
  const link = await serveDashboard(lab, await daemonLaunchOptions(), signal);
  writeOutput(`Open the dashboard. This link logs you in once:\n\n  ${link}\n\n`);
}

/** Runs one process of simulated workers for `lab up`. */
async function simulateWorkers(directory: string): Promise<void> {
  try {
    await runPool(directory, { ...systemEnvironment(), log: createLog('warn'), version });
  } catch (error) {
    // The workers that have already started would keep the process alive.
    writeError(`${messageOf(error)}\n`);
    process.exit(1);
  }
}

/** Runs a command against the lab and returns its output. If the command fails, a newly created lab is removed. */
async function runCommand(
  lab: Lab,
  command: string,
  { signal, isNew }: { readonly signal: AbortSignal; readonly isNew: boolean },
): Promise<string> {
  const [first] = lab.hosts;
  assert(first !== undefined, 'lab has no hosts');
  const child = spawn('sh', ['-c', command], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: dockerEnvironment(lab, first),
  });
  const kill = () => void child.kill();
  signal.addEventListener('abort', kill);
  if (signal.aborted) kill();
  const [output, [status]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  if (status === 0 && !signal.aborted) return output;
  if (isNew) await removeLab(lab);
  signal.throwIfAborted();
  throw labError('lab-command-failed', { command, reason: `it exited with ${status ?? 'a signal'}` });
}

/** Returns an environment that points the docker CLI at a host's daemon. */
function dockerEnvironment(lab: Lab, host: Host): NodeJS.ProcessEnv {
  const { DOCKER_CONTEXT, RUCHE_URL, RUCHE_TOKEN, RUCHE_AUDIENCE, RUCHE_ID_TOKEN, ...environment } = process.env;
  return { ...environment, DOCKER_HOST: `unix://${hostPaths(lab, host).socket}` };
}

/** Reports whether the lab is already fully running, in which case another terminal may own it. */
async function isUp(name: string): Promise<boolean> {
  const lab = (await listLabs()).find((candidate) => candidate.name === name);
  return lab !== undefined && (await getHostStates(lab)).every((host) => host.isUp);
}

async function list(flags: ListFlags): Promise<void> {
  await checkPrerequisites();
  const labs = await listLabs();
  if (flags.quiet) return printPlain(...labs.map(({ name }) => name));
  const found = await Promise.all(
    labs.map(async (lab) => {
      const states = (await getHostStates(lab)).map(async (state) => {
        const role = await fetchRole(lab, state.host);
        return { ...state, ...(role !== undefined && { role }) };
      });
      return { lab, states: await Promise.all(states), pools: await fetchPoolStatuses(lab) };
    }),
  );
  if (flags.json) return printJson(found.map(({ lab, states }) => summarizeLab(lab, states)));
  const texts = found.map(({ lab, states, pools }) => formatLab(lab, states, pools));
  writeOutput(texts.length === 0 ? `No labs found. To create one, run: ${COMMAND.labUp}\n` : texts.join('\n'));
}

async function execute(name: string, command: string[], flags: LabFlag): Promise<void> {
  const lab = await selectLab(flags);
  const host = findHost(lab, name);
  const [first, ...rest] = command.length > 0 ? command : [process.env.SHELL ?? 'sh'];
  // `ruche` is not on the PATH when it is run through npm.
  const argv = first === 'ruche' ? [...(await daemonLaunchOptions()).program, ...rest] : [first ?? '', ...rest];
  const [program = '', ...args] = hostCommand(lab, host, first === 'ruche' ? argv : withOwnSrv(lab, host, argv));
  // Let the child handle Ctrl-C, since it may choose to keep running.
  process.on('SIGINT', () => undefined);
  const child = spawn(program, args, { stdio: 'inherit', env: dockerEnvironment(lab, host) });
  const [status]: unknown[] = await once(child, 'exit');
  process.exitCode = typeof status === 'number' ? status : 128;
}

async function start(names: string[], flags: LabFlag): Promise<void> {
  const lab = await selectLab(flags);
  const started = await restartHosts(lab, selectHosts(lab, names), await daemonLaunchOptions());
  writeError(`started: ${started.map(({ name }) => name).join(', ') || 'none (all hosts were already running)'}\n`);
}

/** Returns the named hosts, or all hosts if `names` is empty. */
function selectHosts(lab: Lab, names: readonly string[]): readonly Host[] {
  return names.length === 0 ? lab.hosts : names.map((name) => findHost(lab, name));
}

async function down(flags: LabFlag & { readonly all?: true }): Promise<void> {
  await checkPrerequisites();
  const labs = flags.all === true ? await listLabs() : [await findLab(flags.lab)];
  for (const lab of labs) {
    requireNoBuilder(lab);
    await removeLab(lab);
    writeError(`lab "${lab.name}" removed\n`);
  }
}

/** Checks the prerequisites for modifying a lab, and returns the selected lab. */
async function selectLab({ lab }: LabFlag): Promise<Lab> {
  await checkPrerequisites();
  return findLab(lab);
}

/** Returns launch options that run lab daemons from this executable, with this host's registry settings. */
async function daemonLaunchOptions(): Promise<DaemonLaunchOptions> {
  const { group, insecureRegistries, registryMirrors, registryAllowedAddresses, logLevel } =
    await readConfiguration(undefined);
  return {
    program: selfCommand,
    common: { group, insecureRegistries, registryMirrors, registryAllowedAddresses, logLevel },
  };
}

function parseCount(flag: string, text: string): number {
  const value = parseAmount(flag, text);
  if (!Number.isInteger(value)) throw daemonError('flag-value-invalid', { flag, expected: 'an integer', value: text });
  return value;
}

function parseAmount(flag: string, text: string): number {
  const value = Number(text);
  if (text.trim() === '' || !(value >= 0))
    throw daemonError('flag-value-invalid', { flag, expected: 'a number', value: text });
  return value;
}
