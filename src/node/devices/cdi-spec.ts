/**
 * The files of the Container Device Interface (CDI), in which a vendor's tool describes how to add a device to a container.
 * See https://github.com/cncf-tags/container-device-interface/blob/main/SPEC.md.
 */
import * as Type from 'typebox';
import { CDI_KIND, CDI_NAME, findViolation } from '../../model/index.ts';
import { nodeError } from '../errors.ts';

const absolutePath = Type.String({ pattern: '^/', description: 'an absolute path' });
const optionalList = <T extends Type.TSchema>(item: T) => Type.Optional(Type.Array(item));
const variables = optionalList(Type.String({ pattern: '^[^=]+=', description: 'NAME=VALUE' }));
const hookNames = ['prestart', 'createRuntime', 'createContainer', 'startContainer', 'poststart', 'poststop'] as const;

const editsSchema = Type.Object(
  {
    env: variables,
    deviceNodes: optionalList(
      Type.Object({
        path: absolutePath,
        hostPath: Type.Optional(absolutePath),
        permissions: Type.Optional(Type.String({ pattern: '^[rwm]{0,3}$', description: 'r, w and m' })),
      }),
    ),
    mounts: optionalList(
      Type.Object({ hostPath: absolutePath, containerPath: absolutePath, options: optionalList(Type.String()) }),
    ),
    hooks: optionalList(
      Type.Object({
        hookName: Type.Unsafe<(typeof hookNames)[number]>({ type: 'string', enum: hookNames }),
        path: absolutePath,
        args: optionalList(Type.String()),
        env: variables,
        timeout: Type.Optional(Type.Integer({ minimum: 1 })),
      }),
    ),
    additionalGids: optionalList(Type.Integer({ minimum: 0 })),
  },
  // A device must not start without a part of its edits, such as `intelRdt` or `netDevices`.
  { additionalProperties: false, description: 'only env, deviceNodes, mounts, hooks and additionalGids' },
);
export type CdiEdits = Type.Static<typeof editsSchema>;

const specSchema = Type.Object({
  cdiVersion: Type.String(),
  kind: Type.String({ pattern: CDI_KIND.source, description: 'VENDOR/CLASS' }),
  devices: Type.Array(
    Type.Object({
      name: Type.String({ pattern: CDI_NAME.source, description: 'a device name' }),
      containerEdits: editsSchema,
    }),
  ),
  containerEdits: Type.Optional(editsSchema),
});
export type CdiSpec = Type.Static<typeof specSchema>;

/**
 * Parses the content of a `.json` or `.yaml` file.
 *
 * @throws If the syntax is wrong, or `cdi-spec-invalid` if the content is not a specification that Ruche can apply.
 */
export async function parseCdiSpec(path: string, text: string): Promise<CdiSpec> {
  // Few nodes have such a file, so the others do not load the YAML parser.
  const value: unknown = path.endsWith('.json') ? JSON.parse(text) : (await import('yaml')).parse(text);
  const violation = findViolation(specSchema, value);
  if (violation !== undefined)
    throw nodeError('cdi-spec-invalid', { reason: `${violation.at || 'the file'} ${violation.problem}` });
  return value as CdiSpec; // The schema has just been checked.
}

export interface CdiDevice {
  readonly kind: string;
  readonly name: string;
  /** Other names for the same hardware. */
  readonly aliases: readonly string[];
  /** The edits that all devices of its file share, followed by its own. */
  readonly edits: readonly CdiEdits[];
}

/**
 * Returns each piece of hardware once. Vendors list a GPU both by its index and by its UUID, and add a device `all`. If
 * these counted as devices of their own, two tasks could get the same GPU.
 *
 * @param specs In ascending order of priority. A later file replaces a device of the same kind and name.
 */
export function distinctDevices(specs: readonly CdiSpec[]): readonly CdiDevice[] {
  const byName = new Map(
    specs.flatMap((spec) => spec.devices.map((device) => [`${spec.kind}=${device.name}`, { spec, device }] as const)),
  );
  const byHardware = new Map<string, CdiDevice>();
  for (const { spec, device } of byName.values()) {
    const { name, containerEdits } = device;
    if (name === 'all') continue;
    const nodes = (containerEdits.deviceNodes ?? []).map(({ path, hostPath = path }) => hostPath).sort();
    const key = JSON.stringify([spec.kind, nodes.length > 0 ? nodes : name]);
    const first = byHardware.get(key);
    const edits = [spec.containerEdits ?? {}, containerEdits];
    byHardware.set(
      key,
      first === undefined
        ? { kind: spec.kind, name, aliases: [], edits }
        : { ...first, aliases: [...first.aliases, name] },
    );
  }
  return [...byHardware.values()];
}
