// The data that `x-ruche` protects must be on one node. The command moves it there itself, with the user's permissions.
import { type DaemonAddress, describeCluster } from '../../client/index.ts';
import { type Plan, planObstacle, planRisks } from '../../contract/index.ts';
import { printNote } from '../output.ts';
import { confirm } from '../prompt.ts';
import { moveReplica } from '../volume/move.ts';

/**
 * Shows the moves that a plan with `x-ruche` needs, asks, and performs them. Each move loses no write, and can be repeated after a failure.
 *
 * @returns The plan that is valid afterward.
 * @throws {RucheError} The error of a move.
 */
export async function planAfterMoves(
  daemon: DaemonAddress,
  makePlan: () => Promise<Plan>,
  flags: { readonly yes?: true; readonly dryRun?: true; readonly json?: true },
): Promise<Plan> {
  let plan = await makePlan();
  const { DataMoves = [] } = plan;
  // No service should stop for a deployment that would then be refused.
  if (DataMoves.length === 0 || planObstacle(plan) !== undefined) return plan;
  printNote('To be protected as of one instant, the data must first be on one node:');
  for (const { Service, From, To } of DataMoves)
    printNote(`  ${Service} moves from ${From} to ${To} with its volumes. It stops briefly, and loses no write.`);
  if (flags.dryRun) return plan;
  printNote(describeRest(plan, describeCluster(daemon)));
  if (!flags.yes) await confirm('Move the data?');
  // With --json, the standard output has only the result.
  const options = { yes: flags.yes, ...(flags.json && { print: printNote }) };
  for (const { Service, To } of DataMoves) {
    // An earlier move may have taken this service along.
    if (!plan.DataMoves?.some((move) => move.Service === Service)) continue;
    await moveReplica(daemon, { Service, Node: To }, options);
    plan = await makePlan();
  }
  return plan;
}

/** The full plan depends on the moves, so it comes after them. This gives the user the reasons to stop beforehand. */
function describeRest(plan: Plan, cluster: string): string {
  const risks = planRisks(plan);
  const effects = risks.length === 0 ? '' : ` It ${risks.join(' and ')}.`;
  return `The plan for stack ${plan.Stack} on ${cluster} follows the move.${effects} To read it first, add --dry-run.`;
}
