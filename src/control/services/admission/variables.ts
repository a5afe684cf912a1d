import { formatList, sanitizeLine } from '../../../base/index.ts';
import { COMMAND, hasComposeStartup, type ServiceSpec, STACK_LABEL, stackVariablesId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ProposedWrite, Violation } from './rule.ts';
import { runningContent } from './stack-state.ts';

/**
 * Finds the variables that `docker stack deploy` would change although their values are not in the Compose files. That
 * command cannot read what the cluster keeps, so it uses the defaults. Unlike an edit, it drops the labels that a deployment adds.
 */
export function droppedValues({ view, live, spec }: ProposedWrite): Violation[] {
  if (live === undefined || !hasComposeStartup(live.Spec) || hasComposeStartup(spec)) return [];
  const supplied = suppliedValues(view, live.Spec);
  const next = environmentOf(spec);
  const changed = [...environmentOf(live.Spec)].filter(([name, value]) => (next.get(name) ?? value) !== value);
  const lost = changed.filter(([, value]) => supplied.some((part) => value.includes(part)));
  if (lost.length === 0) return [];
  const names = sanitizeLine(formatList(lost.map(([name]) => name)));
  const problem = `${names} would lose a value that is not in the Compose files; deploy the project with "${COMMAND.deploy}"`;
  return [{ code: 'empty-variable', problem }];
}

/** Returns the values that the stack has from `ruche env`, from untracked files and from the shell of its last deployment. */
function suppliedValues(view: View, spec: ServiceSpec): string[] {
  const { VariableFiles = {}, Project } = runningContent(view, spec)?.Checkout ?? {};
  const stored = view.get('stackVariables', stackVariablesId(spec.Labels?.[STACK_LABEL] ?? ''));
  const values = [
    ...(stored?.Internal.Variables.map(({ Value }) => Value) ?? []),
    ...Object.values(VariableFiles).flatMap((lines) => Object.values(lines)),
    ...Object.values(Project?.Values ?? {}),
  ];
  return values.flatMap((value) => value || []);
}

export function environmentOf(spec: ServiceSpec | undefined): Map<string, string> {
  const variables = new Map<string, string>();
  for (const entry of spec?.TaskTemplate?.ContainerSpec?.Env ?? []) {
    const [name = ''] = entry.split('=', 1);
    variables.set(name, entry.slice(name.length + 1));
  }
  return variables;
}
