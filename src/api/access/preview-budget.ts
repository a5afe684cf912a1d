/**
 * The budget that all previews of a stack share. See docs/design/previews.md.
 *
 * Without it, the limits on one preview would multiply by the number of previews.
 */
import { formatBytes } from '../../base/index.ts';
import { contentOf, latestRecord, previewsOf, stackOf } from '../../control/index.ts';
import {
  advise,
  DEFAULT_PREVIEW_MEMORY_BYTES,
  DEFAULT_PREVIEW_NETWORKS,
  desiredReplicas,
  type Explanation,
  isJob,
  maxConcurrent,
  type NetworkSpec,
  type PreviewName,
  type PreviewSettings,
  parsePreviewStack,
  previewMemoryLimit,
  type Remedy,
  type ServiceSpec,
  type StoredStack,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { denied } from '../http/errors.ts';

/** A container costs its node more than its limit, so very small limits must not allow thousands of tasks. */
const MIN_TASK_BYTES = 64 * 1024 ** 2;

interface BudgetRequest {
  readonly view: View;
  readonly preview: PreviewName;
  readonly settings: PreviewSettings;
  /** The specs that the request would write. They replace the live ones with the same names. */
  readonly services: readonly ServiceSpec[];
  readonly networks: readonly NetworkSpec[];
}

/**
 * Checks the sum of the memory limits of all tasks, including one-off tasks. Only an increase is refused, so previews
 * that are above a lowered budget can still be deployed.
 *
 * @throws {RucheError} `access-denied`
 */
export function checkMemoryBudget({ view, preview: { parent }, settings, services }: BudgetRequest): void {
  const previews = previewsOf(view, parent);
  const live = previews.flatMap(({ Spec }) => [...view.find('service', 'stack', Spec.Name)]).map(({ Spec }) => Spec);
  const pending = previews.flatMap((stack) => pendingSpecs(view, stack));
  const written = new Set(services.map(({ Name }) => Name));
  const bytes = memoryOf([...live.filter(({ Name }) => !written.has(Name)), ...services, ...pending]);
  const budget = settings.MemoryBytes ?? DEFAULT_PREVIEW_MEMORY_BYTES;
  if (bytes <= budget || bytes <= memoryOf([...live, ...pending])) return;
  const Memory = `${Math.ceil(bytes / 1024 ** 3)}g`;
  throw denied(
    advise`the previews of ${parent} could use ${formatBytes(bytes)} of memory together, but their budget is ${formatBytes(budget)}; set lower memory limits, ${advice(parent, { Memory })}`,
  );
}

/**
 * Returns the specs that a deployment in progress can still write without another check: those of its revision, and
 * those that a rollback would restore. A service that waits for a dependency does not exist yet, so other previews could
 * otherwise be admitted with the same memory.
 */
function pendingSpecs(view: View, stack: StoredStack): ServiceSpec[] {
  if (stack.Deployment.Phase === 'ended') return [];
  const revisions = [latestRecord(stack).Number, stack.Current].filter((number) => number !== undefined);
  return revisions.flatMap((number) => contentOf(view, stack, number).Services.map(({ Spec }) => Spec));
}

/** Of several specs for one service, only the largest counts. */
function memoryOf(specs: readonly ServiceSpec[]): number {
  const byService = new Map<string | undefined, number>();
  for (const spec of specs) {
    const tasks = isJob(spec) ? maxConcurrent(spec) : desiredReplicas(spec);
    const bytes = tasks * Math.max(MIN_TASK_BYTES, previewMemoryLimit(spec.TaskTemplate));
    byService.set(spec.Name, Math.max(bytes, byService.get(spec.Name) ?? 0));
  }
  return [...byService.values()].reduce((sum, bytes) => sum + bytes, 0);
}

/**
 * Checks the number of networks. A preview joins only its own networks, so their subnets are the only addresses that
 * it takes from other stacks. The networks of previews that were never deployed count too.
 *
 * @throws {RucheError} `access-denied`
 */
export function checkNetworkBudget({ view, preview: { parent }, settings, networks }: BudgetRequest): void {
  if (networks.length === 0) return;
  const existing = [...view.list('network')].filter(
    (network) => parsePreviewStack(stackOf(network))?.parent === parent,
  );
  const count = new Set([...existing.map(({ Spec }) => Spec.Name), ...networks.map(({ Name }) => Name)]).size;
  const budget = settings.MaxNetworks ?? DEFAULT_PREVIEW_NETWORKS;
  if (count <= budget) return;
  throw denied(
    advise`the previews of ${parent} would have ${count} networks together, but their budget is ${budget}; use fewer networks, ${advice(parent, { MaxNetworks: count })}`,
  );
}

function advice(parent: string, budget: { Memory: string } | { MaxNetworks: number }): Explanation {
  const remedy: Remedy = { Kind: 'enable-previews', Stack: parent, ...budget };
  return advise`remove a preview, or ask an administrator to run: ${remedy}`;
}
