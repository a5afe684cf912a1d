import type { EntryPointResponse } from '../../../contract/index.ts';
import { examineServices, planResponseExamination } from '../../../control/index.ts';
import type { Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ApiPorts } from '../../ports.ts';

/** Sends the requests of a release check to a ready task of each service. A service without such a task has no responses. */
export async function readResponses(
  { examiner }: ApiPorts,
  view: View,
  services: readonly Service[],
  signal: AbortSignal,
): Promise<EntryPointResponse[]> {
  if (examiner === undefined) return [];
  const plan = planResponseExamination(view, services);
  const examinations = await examineServices(plan, (...call) => examiner.examineNode(...call), signal);
  return [...examinations].flatMap(([Service, { entryPoints }]) =>
    entryPoints.flatMap(({ entryPoint, response }) => {
      if (response === undefined) return [];
      const outcome = typeof response === 'number' ? { Status: response } : { Error: response };
      return { Service, Name: entryPoint.name, Address: entryPoint.addresses[0] ?? '', ...outcome };
    }),
  );
}
