/** `ruche env set --deploy` applies variables with the Compose files that the cluster keeps. It reads no local file. */
import { formatList } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { formatDiagnostic, redeploymentOf } from '../compose/index.ts';
import { type Plan, v1 } from '../contract/index.ts';
import { planAndApply, type SubmitFlags } from './stack/submit.ts';

export type RedeployFlags = SubmitFlags & { readonly trust?: readonly string[] };

/** @param named The variables of the command. Any other change needs confirmation. */
export async function redeploy(
  daemon: DaemonAddress,
  name: string,
  named: readonly string[],
  flags: RedeployFlags,
): Promise<void> {
  const deployed = await fetchApi(daemon, v1('GET /stacks/{name}/checkout', { name }));
  const variables = await fetchApi(daemon, v1('GET /stacks/{name}/variables', { name, query: {} }));
  const pending = variables.filter(({ State }) => State === 'changed' || State === 'removed').map(({ Name }) => Name);
  const others = pending.filter((each) => !named.includes(each));
  const { request, fileNotes, notes, warnings, risksOf } = redeploymentOf(name, deployed, flags);
  const fileWarnings = fileNotes.filter(({ level }) => level === 'warning').map(formatDiagnostic);
  const notesFor = (plan: Plan) => ({
    notes,
    warnings: [...fileWarnings, ...warnings],
    risks: risksOf(plan),
    questions: sideEffects(plan, others),
  });
  await planAndApply(daemon, { name, action: 'deploy', body: request, notesFor, isAgreed: true }, flags);
}

function sideEffects({ Changes }: Plan, otherVariables: readonly string[]): string[] {
  const overwritten = Changes.filter(({ Fields }) => Fields.some(({ OverwritesManual }) => OverwritesManual));
  return [
    otherVariables.length > 0 && `also applies earlier changes of ${formatList(otherVariables)}`,
    overwritten.length > 0 && `undoes manual changes of ${formatList(overwritten.map(({ Name }) => Name))}`,
  ].filter((effect) => effect !== false);
}
