import type { Command } from 'commander';
import { type FlagValues, type ReadyReport, readConfiguration, runDaemon } from '../daemon/index.ts';
import { aliasOfRuche } from './executable.ts';
import { version } from './version.ts';

/** Flags that set a key of the configuration: their values are checked as those of the file are. */
const flags = {
  socket: { flag: '--socket', takes: '<path>', about: 'socket of the API' },
  stateDirectory: { flag: '--state', takes: '<directory>', about: 'directory of what is kept' },
  runDirectory: { flag: '--run', takes: '<directory>', about: 'directory of what a reboot may remove' },
  hostname: { flag: '--hostname', takes: '<name>', about: 'name of this node in the swarm' },
  engine: { flag: '--engine', takes: '<name>', about: 'what runs the containers: embedded or docker' },
  dockerSocket: { flag: '--docker-socket', takes: '<path>', about: 'socket of the Docker Engine' },
  metricsAddress: {
    flag: '--metrics-addr',
    takes: '<address>',
    about: 'serve /metrics, /health and /ready there; a port alone is one of loopback',
  },
  listen: { flag: '--listen', takes: '<address...>', about: 'serve the API there as well, as 10.0.0.1:2376' },
  tlsVerify: { flag: '--tlsverify', takes: '', about: 'by TLS, to clients with a certificate' },
  tlsCa: { flag: '--tlscacert', takes: '<file>', about: 'authority of these certificates' },
  tlsCert: { flag: '--tlscert', takes: '<file>', about: 'certificate of this daemon' },
  tlsKey: { flag: '--tlskey', takes: '<file>', about: 'its key' },
  insecureLoopback: { flag: '--insecure-loopback', takes: '', about: 'without TLS, on addresses of loopback only' },
  logLevel: { flag: '--log-level', takes: '<level>', about: 'what is logged: error, warn, info or debug' },
} as const;

/** `ruche daemon`, and `ruche start`: the same for a terminal, with a word on how to reach it and a log of what is wrong only. */
export function registerDaemon(program: Command): void {
  withFlags(program.command('daemon').description('run the daemon in the foreground')).action((_, command: Command) =>
    start(command, {}),
  );
  withFlags(program.command('start').description('run the daemon and say how to reach it')).action(
    (_, command: Command) =>
      start(command, { logLevel: 'warn', onReady: (report) => process.stdout.write(greeting(report)) }),
  );
}

function withFlags(command: Command): Command {
  command.option('--config <file>', 'configuration file instead of /etc/ruche/ruche.json');
  for (const { flag, takes, about } of Object.values(flags)) command.option(`${flag} ${takes}`.trim(), about);
  return command;
}

interface Manner {
  /** Unless the flag says otherwise; absent: as the configuration says. */
  readonly logLevel?: string;
  readonly onReady?: (report: ReadyReport) => void;
}

async function start(command: Command, { logLevel, onReady }: Manner): Promise<void> {
  const file: string | undefined = command.getOptionValue('config');
  const set: Record<string, unknown> = {};
  if (logLevel !== undefined) set.logLevel = { flag: flags.logLevel.flag, value: logLevel };
  for (const [key, { flag }] of Object.entries(flags)) {
    const value: unknown = command.getOptionValue(optionName(flag));
    if (value !== undefined) set[key] = { flag, value };
  }
  await runDaemon(await readConfiguration(file, set as FlagValues), { version, onReady });
}

/** The name under which commander keeps a flag's value. */
function optionName(flag: string): string {
  return flag.slice(2).replaceAll(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function greeting({ socket, membership }: ReadyReport): string {
  const alias = aliasOfRuche();
  return [
    '',
    'Ruche runs. Tell the docker CLI where:',
    '',
    `  export DOCKER_HOST=unix://${socket}`,
    '',
    'or, to keep it:',
    '',
    `  docker context create ruche --docker host=unix://${socket}`,
    '  docker context use ruche',
    '',
    nextStep(membership),
    '',
    ...(alias === undefined ? [] : ['For `ruche doctor`, `ruche image pack` and the like:', '', `  ${alias}`, '']),
    'Ctrl-C ends the daemon. Containers run on, and the next start finds them; `docker swarm leave --force` before it ends them as well.',
    '',
    '',
  ].join('\n');
}

function nextStep(membership: ReadyReport['membership']): string {
  switch (membership.kind) {
    case 'inactive':
      return 'Then: docker swarm init';
    case 'active':
      return 'This node is in its swarm again. Then: docker node ls';
    case 'pending':
      return 'This node is leaving its swarm. Then: docker info';
    case 'locked':
      return 'This node is in a swarm that is locked. Then: docker swarm unlock';
    case 'error':
      return `This node is in a swarm that it can't take part in now: ${membership.error}`;
  }
}
