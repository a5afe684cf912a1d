import type { Command } from 'commander';
import { type FlagValues, type ReadyReport, readConfiguration, runDaemon } from '../daemon/index.ts';
import { prepareIngressForShutdown, stopEmbeddedContainers } from '../node/index.ts';
import { systemClock } from '../os/index.ts';
import { tearDown } from '../provision/index.ts';
import { shellAlias } from './executable.ts';
import { writeOutput } from './output.ts';
import { version } from './version.ts';

/** Flags that override a configuration key. Their values are validated like those in the configuration file. */
const flags = {
  socket: { flag: '--socket', argument: '<path>', help: 'Path of the Unix socket on which to serve the API' },
  stateDirectory: { flag: '--state', argument: '<directory>', help: 'Directory for persistent state' },
  runDirectory: {
    flag: '--run',
    argument: '<directory>',
    help: 'Directory for runtime files that need not survive a reboot',
  },
  hostname: { flag: '--hostname', argument: '<name>', help: 'Name of this node in the swarm' },
  engine: { flag: '--engine', argument: '<name>', help: 'Container engine: embedded or docker' },
  dockerSocket: {
    flag: '--docker-socket',
    argument: '<path>',
    help: 'Path to the Docker Engine socket, for --engine docker',
  },
  metricsAddress: {
    flag: '--metrics-addr',
    argument: '<address>',
    help: 'Address on which to serve /metrics, /health and /ready; a bare port binds to loopback',
  },
  listen: {
    flag: '--listen',
    argument: '<address...>',
    help: 'Additional TCP addresses on which to serve the API, such as 10.0.0.1:2376',
  },
  tlsVerify: {
    flag: '--tlsverify',
    argument: '',
    help: 'Use TLS on the --listen addresses and require client certificates',
  },
  tlsCa: { flag: '--tlscacert', argument: '<file>', help: 'CA certificate used to verify client certificates' },
  tlsCert: { flag: '--tlscert', argument: '<file>', help: 'TLS certificate of the daemon' },
  tlsKey: { flag: '--tlskey', argument: '<file>', help: 'TLS private key of the daemon' },
  insecureLoopback: {
    flag: '--insecure-loopback',
    argument: '',
    help: 'Allow --listen without TLS, on loopback addresses only',
  },
  logLevel: { flag: '--log-level', argument: '<level>', help: 'Log level: error, warn, info or debug' },
} as const;

/** Registers `ruche daemon` and its interactive variant, `ruche start`. */
export function registerDaemon(program: Command): void {
  withFlags(program.command('daemon').description('Run the daemon in the foreground')).action((_, command: Command) =>
    start(command, {}),
  );
  withFlags(
    program
      .command('start')
      .description('Run the daemon interactively: print how to connect, and log only warnings and errors'),
  ).action((_, command: Command) =>
    start(command, { logLevel: 'warn', onReady: (report) => writeOutput(formatStartupMessage(report)) }),
  );
  // The packages run this command when they are removed.
  program
    .command('teardown', { hidden: true })
    .action(async () => tearDown(await readConfiguration(undefined), systemClock()));
  // The systemd unit runs this command when the host shuts down.
  program.command('stop-containers', { hidden: true }).action(async () => {
    const configuration = await readConfiguration(undefined);
    try {
      await prepareIngressForShutdown(configuration, systemClock());
    } finally {
      await stopEmbeddedContainers(configuration);
    }
  });
}

function withFlags(command: Command): Command {
  command.option('--config <file>', 'Path to the configuration file (default: /etc/ruche/ruche.json)');
  for (const { flag, argument, help } of Object.values(flags)) command.option(`${flag} ${argument}`.trim(), help);
  return command;
}

interface StartOptions {
  /** Overrides the configured log level, unless `--log-level` is given. */
  readonly logLevel?: string;
  readonly onReady?: (report: ReadyReport) => void;
}

async function start(command: Command, { logLevel, onReady }: StartOptions): Promise<void> {
  const file: string | undefined = command.getOptionValue('config');
  const overrides: Record<string, unknown> = {};
  if (logLevel !== undefined) overrides.logLevel = { flag: flags.logLevel.flag, value: logLevel };
  for (const [key, { flag }] of Object.entries(flags)) {
    const value: unknown = command.getOptionValue(optionName(flag));
    if (value !== undefined) overrides[key] = { flag, value };
  }
  await runDaemon(await readConfiguration(file, overrides as FlagValues), { version, onReady });
}

/** Returns the camel-case name under which commander stores a flag's value. */
function optionName(flag: string): string {
  return flag.slice(2).replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function formatStartupMessage({ socket, membership }: ReadyReport): string {
  const alias = shellAlias();
  return [
    '',
    'Ruche is running. Point the docker CLI at it:',
    '',
    `  export DOCKER_HOST=unix://${socket}`,
    '',
    'Or make the setting permanent:',
    '',
    `  docker context create ruche --docker host=unix://${socket}`,
    '  docker context use ruche',
    '',
    nextStep(membership),
    '',
    ...(alias === undefined
      ? []
      : [
          'To run other commands, such as `ruche doctor` and `ruche image pack`, define this alias:',
          '',
          `  ${alias}`,
          '',
        ]),
    'Press Ctrl-C to stop the daemon. Containers keep running and are recovered on the next start. To stop them too, run `docker swarm leave --force` first.',
    '',
    '',
  ].join('\n');
}

function nextStep(membership: ReadyReport['membership']): string {
  switch (membership.kind) {
    case 'inactive':
      return 'Next, run: docker swarm init';
    case 'active':
      return 'This node has rejoined its swarm. Next, run: docker node ls';
    case 'pending':
      return 'This node is leaving its swarm. To check its status, run: docker info';
    case 'locked':
      return "This node's swarm is locked. To unlock it, run: docker swarm unlock";
    case 'error':
      return `This node cannot rejoin its swarm: ${membership.error}`;
  }
}
