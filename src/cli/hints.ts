/** Advice for the commands that users know from Docker and Compose, but that `ruche` does not have. It never runs them. */
import type { Command } from 'commander';
import { formatShellArgument } from '../base/index.ts';

const dockerCommands = [
  /^(attach|container|context|cp|events|info|inspect|kill|plugin|pull|push|service|swarm|system|tag) /,
  /^node (inspect|ps) /,
  /^network (connect|create|disconnect|inspect|list|ls|prune|remove|rm) /,
  /^(config|secret) (create|inspect|list|ls|remove|rm) /,
  /^image (build|history|inspect|load|prune|pull|push|save|tag) /,
  /^volume (create|prune) /,
  /^stack (config|services) /,
];

const equivalents = new Map([
  ['up', 'To deploy a project, run: ruche deploy'],
  ['compose', 'To deploy a project, run: ruche deploy'],
  ['stack deploy', 'To deploy a project, run: ruche deploy'],
  ['build', 'To build the images of a project and deploy it, run: ruche deploy'],
  ['down', 'To remove a stack and keep its volumes, run: ruche stack rm'],
  ['stop', 'To stop the tasks of a service, run: ruche scale SERVICE=0'],
  ['rollback', 'To return to an earlier revision, run: ruche stack rollback'],
  ['ls', 'To list the stacks, run: ruche stack ls'],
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
  const [first = '', second = ''] = words;
  // Without an argument, this command starts the daemon.
  if (first === 'start' && /^\w/.test(second))
    return "'start' runs the daemon\nTo start the tasks of a service, run: ruche scale SERVICE=1";
  const noun = program.commands.find((command) => command.name() === first);
  if (noun?.commands.some((command) => command.name() === second)) return undefined;
  const name = noun === undefined ? first : `${first} ${second}`;
  const isDockerCommand = dockerCommands.some((pattern) => pattern.test(`${name} `));
  const advice = [equivalents.get(name), isDockerCommand && `The docker CLI has it: ${dockerLine(words)}`].filter(
    Boolean,
  );
  return advice.length === 0 ? undefined : [`unknown command '${name}'`, ...advice].join('\n');
}

/** The docker CLI takes the option that selects a daemon before its command. */
function dockerLine(words: readonly string[]): string {
  const rest = words.flatMap((word) => /^(--context|--socket)=(.*)$/.exec(word)?.slice(1) ?? word);
  const at = rest.findIndex((word) => ['-H', '--context', '--socket'].includes(word));
  const connectionArgs = at < 0 ? [] : rest.splice(at, 2);
  const connection = connectionArgs[0] === '--socket' ? ['-H', `unix://${connectionArgs[1] ?? ''}`] : connectionArgs;
  return ['docker', ...connection, ...rest].map(formatShellArgument).join(' ');
}
