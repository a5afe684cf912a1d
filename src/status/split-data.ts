import { formatList } from '../base/index.ts';
import { type ClusterStatus, commandOf, quoteCommand, type Remedy } from '../contract/index.ts';
import { hostnameOfData, stackOf, visibleView } from '../control/index.ts';
import {
  describeVolumes,
  hasRequiredData,
  nameOf,
  type Permissions,
  type Service,
  serviceModeKind,
  unsharedData,
  type VolumeRecord,
} from '../model/index.ts';
import { servicesFor, type View } from '../store/index.ts';

type Warnings = ClusterStatus['Warnings'];

/** Reports the services whose replicas have split their data between nodes. With required affinity, that makes the cluster degraded. */
export function splitDataWarnings(view: View, permissions: Permissions | undefined): Warnings {
  return servicesFor(visibleView(view, permissions), 'status')
    .filter(({ Spec }) => serviceModeKind(Spec) === 'replicated')
    .flatMap((service) => {
      const Stack = stackOf(service);
      const warnings = unsharedData(service.Spec).flatMap((name) => describeCopies(view, service, name));
      return warnings.map((warning) => ({ ...warning, ...(Stack && { Stack }) }));
    });
}

function describeCopies(view: View, service: Service, name: string): Warnings {
  // The user has created the copies of an external volume, which may be shared storage.
  const copies = [...view.find('volumeRecord', 'volume', name)].filter(({ IsExternal }) => !IsExternal);
  const used = copies.filter(({ Claims }) =>
    Claims.some(({ ServiceID, IsPending }) => ServiceID === service.ID && !IsPending),
  );
  const hostsOf = (records: readonly VolumeRecord[]) =>
    formatList(records.map((record) => hostnameOfData(view, record)).sort());
  const serviceName = nameOf('service', service);
  const volume = describeVolumes([name]);
  if (used.length > 1) {
    const Message = `the data of ${serviceName} in ${volume} is split between ${hostsOf(used)}, so each replica sees only a part; run ${quoteCommand({ Kind: 'scale-to-one', Service: serviceName })}, or if that is intended, list the node of each replica in the label ruche.volume.nodes`;
    return [{ Message, ...(hasRequiredData(service.Spec) && { Key: `split/${service.ID}/${name}` }) }];
  }
  const [current] = used;
  const unused = copies.filter(
    ({ Released, IsRequired, Stack }) => IsRequired && Released?.Reason === 'surplus' && Stack === current?.Stack,
  );
  if (current === undefined || unused.length === 0) return [];
  const Remedies = unused.map(
    (record): Remedy => ({ Kind: 'remove-copy', Volumes: [name], Node: hostnameOfData(view, record) }),
  );
  const Message = `${serviceName} does not see what its former replicas wrote to ${volume} on ${hostsOf(unused)}; save what you need, and then run: ${Remedies.map(commandOf).join(' && ')}`;
  return [{ Message, Remedies }];
}
