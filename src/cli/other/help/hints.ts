/** Advice for the commands that users guess, or know from Docker and Compose, but that `ruche` does not have. It never runs them. */
import type { Command } from 'commander';
import { formatShellArgument } from '../../../base/index.ts';

const dockerCommands = [
  /^(attach|container|context|cp|events|info|inspect|kill|plugin|pull|push|service|swarm|system|tag) /,
  /^node (inspect|ps) /,
  /^network (connect|disconnect|inspect|prune) /,
  /^(config|secret) inspect /,
  /^image (build|history|inspect|load|prune|pull|push|save|tag) /,
  /^volume (create|prune) /,
  /^stack (config|services) /,
];

const RESTORE =
  'To bring data back, run: ruche restore --at 10m\nAfter the loss of all servers, run: ruche cluster restore';
const FAILOVER =
  'A standby takes over by itself. To follow it, run: ruche status\nTo switch by hand, run: ruche volume move SERVICE NODE';
const LIST_PREVIEWS = 'To list the previews with their stacks, run: ruche stack ls';
const PREVIEWS = [
  'To deploy a preview, run: ruche deploy --preview NAME',
  'To remove one, run: ruche stack rm --preview NAME',
  LIST_PREVIEWS,
].join('\n');
const SNAPSHOTS = 'To list or take snapshots, run: ruche volume snapshot';
const LIST_STACKS = 'To list the stacks, run: ruche stack ls';
const LIST_DOMAINS = 'To list the domains and their certificates, run: ruche ingress status';
const SERVICES = 'To list the services with their tasks, run: ruche ps --all-stacks\nTo change one, run: ruche deploy';

const equivalents = new Map([
  ['start', 'To run the daemon, run: ruche daemon\nTo start the tasks of a service, run: ruche scale SERVICE=1'],
  ['backup restore', RESTORE],
  ['stack restore', RESTORE],
  ['recover', RESTORE],
  ['failover', FAILOVER],
  ['volume failover', FAILOVER],
  ['standby', FAILOVER],
  ['preview', PREVIEWS],
  ['previews', PREVIEWS],
  ['stack preview', PREVIEWS],
  ['stack previews ls', LIST_PREVIEWS],
  ['snapshot', SNAPSHOTS],
  ['snapshots', SNAPSHOTS],
  ['app', LIST_STACKS],
  ['apps', LIST_STACKS],
  ['install', 'To install Ruche on your servers, run: ruche cluster create HOST...'],
  ['upgrade', 'To upgrade Ruche on your servers, run: ruche cluster upgrade'],
  ['cluster status', 'To see the health of the cluster, run: ruche status'],
  ['cluster ls', 'To list the nodes, run: ruche node ls'],
  ['service', SERVICES],
  ['domain', LIST_DOMAINS],
  ['domains', LIST_DOMAINS],
  ['image load', 'To upload an archive of images, run: ruche image upload ARCHIVE'],
  ['secret set', 'To store a password for a project, run: ruche env set NAME'],
  ['open', 'To open the dashboard, run: ruche dashboard'],
  ['ui', 'To open the dashboard, run: ruche dashboard'],
  ['ssh', 'To open a shell in a service, run: ruche exec SERVICE'],
  ['shell', 'To open a shell in a service, run: ruche exec SERVICE'],
  ['drain', 'To move the tasks off a node, run: ruche node update --availability drain NODE'],
  ['up', 'To deploy a project, run: ruche deploy'],
  ['compose', 'To deploy a project, run: ruche deploy'],
  ['stack deploy', 'To deploy a project, run: ruche deploy'],
  ['build', 'To build the images of a project and deploy it, run: ruche deploy'],
  ['down', 'To remove a stack and keep its volumes, run: ruche stack rm'],
  ['stop', 'To stop the tasks of a service, run: ruche scale SERVICE=0'],
  ['ls', LIST_STACKS],
  ['stack ps', 'To list the tasks of a stack, run: ruche ps --stack STACK'],
  ['images', 'To list the images that the cluster stores, run: ruche image ls'],
  ['stats', 'To see the usage of CPU and memory, run: ruche top'],
  ['port', 'To see the published ports, run: ruche ps'],
  ['volumes', 'To list the volumes, run: ruche volume ls'],
  ['rm', 'To remove a service, delete it from the Compose file and run: ruche deploy'],
  ['cp', 'To copy a file from a service, run: ruche exec -T SERVICE cat PATH > FILE'],
  ['events', 'To see what has happened, run: ruche history'],
  ['inspect', 'To see the state of a service, run: ruche explain SERVICE'],
  ['kill', 'To replace the tasks of a service, run: ruche restart SERVICE'],
  ['pull', 'To update the images of a project, run: ruche deploy --pull always'],
  ['node drain', 'To move the tasks off a node, run: ruche node update --availability drain NODE'],
  ['node activate', 'To let a node run tasks again, run: ruche node update --availability active NODE'],
  ['node label', 'To label a node, run: ruche node update --label-add KEY=VALUE NODE'],
  ['node promote', 'To make a node a manager, run: ruche node update --role manager NODE'],
  ['node demote', 'To make a node a worker, run: ruche node update --role worker NODE'],
]);

/** Returns what to run instead of a command line, if it has a well-known command that `program` lacks. */
export function hintFor(program: Command, words: readonly string[]): string | undefined {
  const name = unknownCommand(program, words);
  if (name === undefined) return undefined;
  const isDockerCommand = dockerCommands.some((pattern) => pattern.test(`${name} `));
  const advice = [equivalents.get(name), isDockerCommand && `The docker CLI has it: ${dockerLine(words)}`].filter(
    Boolean,
  );
  return advice.length === 0 ? undefined : [`unknown command '${name}'`, ...advice].join('\n');
}

/** Returns the words up to the first one that names no command, or `undefined` if they lead to a command. */
function unknownCommand(program: Command, words: readonly string[]): string | undefined {
  let command = program;
  for (const [index, word] of words.entries()) {
    if (command.commands.length === 0) break;
    const child = command.commands.find((candidate) => candidate.name() === word);
    if (child === undefined) return words.slice(0, index + 1).join(' ');
    command = child;
  }
  return undefined;
}

/** The docker CLI takes the option that selects a daemon before its command. */
function dockerLine(words: readonly string[]): string {
  const rest = words.flatMap((word) => /^(--context|--socket)=(.*)$/.exec(word)?.slice(1) ?? word);
  const at = rest.findIndex((word) => ['-H', '--context', '--socket'].includes(word));
  const connectionArgs = at < 0 ? [] : rest.splice(at, 2);
  const connection = connectionArgs[0] === '--socket' ? ['-H', `unix://${connectionArgs[1] ?? ''}`] : connectionArgs;
  return ['docker', ...connection, ...rest].map(formatShellArgument).join(' ');
}
