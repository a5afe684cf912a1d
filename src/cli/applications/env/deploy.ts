/** `ruche env deploy` and `ruche env set --deploy` apply variables with the Compose files that the cluster keeps. They deploy no local file. */

import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { formatDiagnostic, redeploymentOf } from '../../../compose/index.ts';
import { isPending, type Plan, v1 } from '../../../contract/index.ts';
import { planAndApply, type SubmitFlags } from '../../everyday/stack/submit.ts';

export type RedeployFlags = SubmitFlags & { readonly trust?: readonly string[] };

/** @param named The variables to apply. The default is all that have changed since the running revision. */
export async function deployVariables(
  daemon: DaemonAddress,
  name: string,
  named: readonly string[] | undefined,
  flags: RedeployFlags,
): Promise<void> {
  const variables = named ?? (await pendingVariables(daemon, name));
  const deployed = await fetchApi(daemon, v1('GET /stacks/{name}/checkout', { name }));
  const { request, fileNotes, notes, warnings, risksOf, omissionsOf } = redeploymentOf(name, deployed, {
    ...flags,
    variables,
  });
  const fileWarnings = fileNotes.filter(({ level }) => level === 'warning').map(formatDiagnostic);
  const notesFor = (plan: Plan) => ({
    notes,
    warnings: [...fileWarnings, ...warnings],
    risks: risksOf(plan),
  });
  await planAndApply(
    daemon,
    { name, action: 'deploy', body: request, notesFor, omissionsFor: omissionsOf, ...(named && { isAgreed: true }) },
    flags,
  );
}

async function pendingVariables(daemon: DaemonAddress, name: string): Promise<string[]> {
  const variables = await fetchApi(daemon, v1('GET /stacks/{name}/variables', { name, query: {} }));
  return variables.filter(isPending).map(({ Name }) => Name);
}
