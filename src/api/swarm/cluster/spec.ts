import { checkInitRequest, initialSwarmSpec, modelError, type SwarmInitRequest } from '../../../model/index.ts';

/** A checked request to init, its settings laid over the defaults. */
export function acceptInit(sent: SwarmInitRequest, apiMinor: number): SwarmInitRequest {
  checkInitRequest(sent);
  const Spec = initialSwarmSpec(sent.Spec ?? {}, sent.AutoLockManagers === true, apiMinor);
  return { ...sent, Spec, Availability: availabilityOf(sent.Availability) };
}

/** The availability of a node that becomes a member; none and an empty one, which the CLI sends, mean `active`. */
export function availabilityOf(given: string | undefined): 'active' | 'pause' | 'drain' {
  const value = given ?? '';
  if (value === '') return 'active';
  const known = (['active', 'pause', 'drain'] as const).find((word) => word === value.toLowerCase());
  if (known === undefined) throw modelError('init-availability', { value });
  return known;
}
