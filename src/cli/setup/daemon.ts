import type { Command } from 'commander';
import { type FlagValues, readConfiguration, runDaemon } from '../../daemon/index.ts';
import { prepareIngressForShutdown, stopEmbeddedContainers } from '../../node/index.ts';
import { systemClock } from '../../os/index.ts';
import { tearDown } from '../../provision/index.ts';
import { version } from '../shared/version.ts';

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

export function registerDaemon(program: Command): void {
  withFlags(program.command('daemon').description('Run the daemon in the foreground')).action((_, command: Command) =>
    start(command),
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

async function start(command: Command): Promise<void> {
  const file: string | undefined = command.getOptionValue('config');
  const overrides: Record<string, unknown> = {};
  for (const [key, { flag }] of Object.entries(flags)) {
    const value: unknown = command.getOptionValue(optionName(flag));
    if (value !== undefined) overrides[key] = { flag, value };
  }
  await runDaemon(await readConfiguration(file, overrides as FlagValues), { version });
}

/** Returns the camel-case name under which commander stores a flag's value. */
function optionName(flag: string): string {
  return flag.slice(2).replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
}
