/** `ruche env set --deploy` applies variables with the Compose files that the cluster keeps. It reads no local file. */
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { formatDiagnostic, redeploymentOf } from '../compose/index.ts';
import { type Plan, v1 } from '../contract/index.ts';
import { planAndApply, type SubmitFlags } from './stack/submit.ts';

export type RedeployFlags = SubmitFlags & { readonly trust?: readonly string[] };

export async function redeploy(daemon: DaemonAddress, name: string, flags: RedeployFlags): Promise<void> {
  const deployed = await fetchApi(daemon, v1('GET /stacks/{name}/checkout', { name }));
  const { request, fileNotes, notes, warnings, risksOf } = redeploymentOf(name, deployed, flags);
  const fileWarnings = fileNotes.filter(({ level }) => level === 'warning').map(formatDiagnostic);
  const notesFor = (plan: Plan) => ({ notes, warnings: [...fileWarnings, ...warnings], risks: risksOf(plan) });
  await planAndApply(daemon, { name, action: 'deploy', body: request, notesFor, isAgreed: true }, flags);
}
