import type { ContainerCommand } from '../../model/index.ts';
import type { ComposeService } from '../load/schema.ts';
import { compact, own, unlessEmpty } from '../records.ts';
import type { Place } from './context.ts';

type Hook = NonNullable<ComposeService['post_start']>[number];

const labelsByKey = [
  ['post_start', 'ruche.hook.post-start'],
  ['pre_stop', 'ruche.hook.pre-stop'],
] as const;

/** Translates the keys `post_start` and `pre_stop` to container labels. */
export function hookLabels(service: ComposeService, place: Place): Record<string, string> {
  const labels: Record<string, string> = {};
  for (const [key, label] of labelsByKey) {
    const commands = (service[key] ?? []).flatMap(
      (hook, index) => translateHook(hook, service, place.key(key, index)) ?? [],
    );
    if (commands.length === 0) continue;
    if (own(service.labels, label) !== undefined)
      place.key(key).reject('invalid', `this sets the label ${label}, which the service also has; remove one of them`);
    labels[label] = JSON.stringify(commands);
  }
  return labels;
}

function translateHook(hook: Hook, service: ComposeService, place: Place): ContainerCommand | undefined {
  const { command = [], user, working_dir, privileged, environment = {} } = hook;
  if (privileged && !service.privileged)
    place
      .key('privileged')
      .reject(
        'unsupported',
        'a hook has the privileges of its container; use "user: root" instead, or make the service privileged',
      );
  else if (command.length === 0) place.key('command').reject('invalid', 'a hook needs a command');
  else if (working_dir && !working_dir.startsWith('/'))
    place.key('working_dir').reject('invalid', 'use an absolute path');
  else {
    const variables = Object.entries(environment).map(([name, value]) => (value === null ? name : `${name}=${value}`));
    return compact<ContainerCommand>({
      Cmd: command,
      User: user,
      WorkingDir: working_dir || undefined,
      Env: unlessEmpty(variables.sort()),
    });
  }
  return undefined;
}
