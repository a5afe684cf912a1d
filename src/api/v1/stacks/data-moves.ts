/** Authorizes the moves with which a deployment starts, exactly as if the user had requested each of them. */
import { approvalOf, type DeploymentPlan, type Finding, finding, planMove } from '../../../control/index.ts';
import { describeVolumes, type VolumeStep } from '../../../model/index.ts';
import { authorizeOperation } from '../../access/backup-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { findObject } from '../../lookup/objects.ts';
import type { ApiPorts } from '../../ports.ts';
import { volumesOnTarget } from '../volumes/operations.ts';

/** The volume operations with which a deployment starts, and what its plan says about them. */
export interface PlannedSteps {
  readonly steps: readonly VolumeStep[];
  readonly findings: readonly Finding[];
}

/** @throws {RucheError} If a move is impossible or not allowed. */
export async function planDataMoves(
  ports: ApiPorts,
  { identity, signal }: Exchange,
  { view, proposed: { dataMoves = [] } }: DeploymentPlan,
): Promise<PlannedSteps> {
  const steps: VolumeStep[] = [];
  const findings: Finding[] = [];
  for (const { Service, To } of dataMoves) {
    const service = findObject(view, 'service', Service);
    const move = planMove(view, { service, slot: undefined, target: findObject(view, 'node', To) });
    const plan = authorizeOperation(view, identity?.permissions, move);
    steps.push({ Kind: 'move', ServiceID: service.ID, ...approvalOf(plan) });
    findings.push(...plan.warnings);
    const replaced = (await volumesOnTarget(ports, plan.spec, signal)).filter(({ Exists }) => Exists);
    if (replaced.length === 0) continue;
    const message = `the move of ${Service} replaces ${describeVolumes(replaced.map(({ Name }) => Name))} on ${To}, which goes to the trash`;
    findings.push(finding('question', 'data-at-risk', Service, message));
  }
  return { steps, findings };
}
