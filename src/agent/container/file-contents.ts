import { messageOf } from '../../base/index.ts';
import {
  expandTemplate,
  type Payload,
  type PayloadFile,
  type PayloadKind,
  TemplateBudget,
  type TemplateContext,
} from '../../model/index.ts';
import type { TaskFile } from '../dependencies.ts';
import { agentError } from '../errors.ts';

/** What the files of one container are made of. */
export interface FilesPlan {
  readonly files: readonly PayloadFile[];
  readonly context: TemplateContext;
  /** As `NAME=value`. */
  readonly environment: readonly string[];
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * The files with what they hold, templates expanded (behaviour reference 8.5). A template reads the task's own secrets and configs, by
 * their targets, and no others. Throws what `payloadFor` throws, and `payload-not-expanded`.
 */
export function fileContents(plan: FilesPlan, payloadFor: (file: PayloadFile) => Payload): readonly TaskFile[] {
  const held = plan.files.map((file) => ({ ...file, payload: payloadFor(file) }));
  const budget = new TemplateBudget();
  return held.map((file) => {
    const { payload, uid, gid, mode } = file;
    return { bytes: payload.IsTemplate ? expanded(file, held, plan, budget) : bytesOf(payload), uid, gid, mode };
  });
}

type HeldFile = PayloadFile & { readonly payload: Payload };

function expanded(
  file: HeldFile,
  held: readonly HeldFile[],
  { context, environment }: FilesPlan,
  budget: TemplateBudget,
): Uint8Array {
  let hasReadSecret = false;
  const textOf = ({ kind, payload }: HeldFile) => {
    hasReadSecret ||= kind === 'secret';
    return utf8.decode(bytesOf(payload));
  };
  const reader = (kind: PayloadKind) => (target: string) => {
    const found = held.find((one) => one.kind === kind && one.target === target);
    if (found === undefined) throw new Error(`${kind} target ${target} not found`);
    return textOf(found);
  };
  const env = (name: string) => {
    budget.spend(environment.length);
    return environment.find((one) => one.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  };
  try {
    return Buffer.from(
      expandTemplate(textOf(file), context, { secret: reader('secret'), config: reader('config'), env }, budget),
    );
  } catch (error) {
    // Errors quote the template and what it read, and end up in statuses and logs: not kept as a cause.
    const message = messageOf(error).replace(/^rpc error: .*? desc = /, '');
    throw agentError('payload-not-expanded', {
      kind: file.kind,
      name: file.name,
      reason: hasReadSecret && !budget.isSpent ? placeOf(message) : message,
    });
  }
}

function placeOf(message: string): string {
  const [, line] = /^template: expansion:(\d+)/.exec(message) ?? [];
  return line === undefined ? 'it is no UTF-8, or grows too large' : `its line ${line} is wrong`;
}

function bytesOf({ Data }: Payload): Uint8Array {
  return Buffer.from(Data, 'base64');
}
