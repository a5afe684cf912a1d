/** Reads what the stack of a service has. */
import { type RevisionContent, type ServiceSpec, STACK_LABEL, stackId, stackRevisionId } from '../../../model/index.ts';
import { serviceCountsFor, type View } from '../../../store/index.ts';

/** Returns the specs that run in the stack of a service, including its own. A service without a stack has none. */
export function liveSpecs(view: View, { Labels }: ServiceSpec): ServiceSpec[] {
  const stack = Labels?.[STACK_LABEL];
  if (stack === undefined) return [];
  const services = [...view.find('service', 'stack', stack)];
  return services.filter((each) => serviceCountsFor(view, each, 'rollbacks')).map(({ Spec }) => Spec);
}

/** Returns the last revision of a service's stack that has succeeded, or else its newest one. */
export function runningContent(view: View, { Labels }: ServiceSpec): RevisionContent | undefined {
  const stack = view.get('stack', stackId(Labels?.[STACK_LABEL] ?? ''));
  const number = stack?.Current ?? stack?.History.at(-1)?.Number;
  if (stack === undefined || number === undefined) return undefined;
  return view.get('stackRevision', stackRevisionId(stack.Spec.Name, number))?.Internal.Content;
}

/** Returns the revisions that have succeeded in the stack of an object. */
export function succeededContents(view: View, { Labels }: Pick<ServiceSpec, 'Labels'>): RevisionContent[] {
  const name = Labels?.[STACK_LABEL] ?? '';
  const succeeded = view.get('stack', stackId(name))?.History.filter(({ State }) => State === 'succeeded') ?? [];
  return succeeded.flatMap(
    (record) => view.get('stackRevision', stackRevisionId(name, record.Number))?.Internal.Content ?? [],
  );
}
