import { plainMessageOf } from '../../base/index.ts';
import { expandTemplate, TemplateBudget, type TemplateContext } from '../../go-template/index.ts';
import type { Payload, PayloadFile, PayloadKind } from '../../model/index.ts';
import type { TaskFile } from '../dependencies.ts';
import { agentError } from '../errors.ts';

/** The inputs for rendering one container's secret and config files. */
export interface FilesPlan {
  readonly files: readonly PayloadFile[];
  readonly context: TemplateContext;
  /** Entries have the form `NAME=value`. */
  readonly environment: readonly string[];
}

/** Each file is a copy in the node's memory, and a small spec can mount one large config thousands of times. */
const MAX_TOTAL_MIB = 64;

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Returns the contents of the files, with templates expanded. As in Docker Swarm, a template can read only the task's
 * own secrets and configs, by target name.
 *
 * @throws {RucheError} `payloads-too-large`, `payload-template-failed`, or any error from `payloadFor`.
 */
export function fileContents(plan: FilesPlan, payloadFor: (file: PayloadFile) => Payload): readonly TaskFile[] {
  const resolved = plan.files.map((file) => ({ ...file, payload: payloadFor(file) }));
  const totalBytes = resolved.reduce((sum, { payload }) => sum + Buffer.byteLength(payload.Data, 'base64'), 0);
  if (totalBytes > MAX_TOTAL_MIB * 1024 * 1024) throw agentError('payloads-too-large', { limitMib: MAX_TOTAL_MIB });
  const budget = new TemplateBudget();
  return resolved.map((file) => {
    const { payload, uid, gid, mode } = file;
    return {
      bytes: payload.IsTemplate ? expandFile(file, resolved, plan, budget) : decodePayload(payload),
      uid,
      gid,
      mode,
    };
  });
}

type ResolvedFile = PayloadFile & { readonly payload: Payload };

function expandFile(
  file: ResolvedFile,
  resolved: readonly ResolvedFile[],
  { context, environment }: FilesPlan,
  budget: TemplateBudget,
): Uint8Array {
  let hasReadSecret = false;
  const readText = ({ kind, payload }: ResolvedFile) => {
    hasReadSecret ||= kind === 'secret';
    return utf8.decode(decodePayload(payload));
  };
  const reader = (kind: PayloadKind) => (target: string) => {
    const found = resolved.find((one) => one.kind === kind && one.target === target);
    if (found === undefined) throw new Error(`${kind} target ${target} not found`);
    return readText(found);
  };
  const env = (name: string) => {
    budget.spend(environment.length);
    return environment.find((one) => one.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
  };
  try {
    return Buffer.from(
      expandTemplate(readText(file), context, { secret: reader('secret'), config: reader('config'), env }, budget),
    );
  } catch (error) {
    // Template errors can quote secret data, and this error ends up in statuses and logs, so the original is not kept
    // as the cause.
    const message = plainMessageOf(error);
    throw agentError('payload-template-failed', {
      kind: file.kind,
      name: file.name,
      reason: hasReadSecret && !budget.isExhausted ? redactError(message) : message,
    });
  }
}

function redactError(message: string): string {
  const [, line] = /^template: expansion:(\d+)/.exec(message) ?? [];
  return line === undefined ? 'the content is not valid UTF-8 or the output is too large' : `error on line ${line}`;
}

function decodePayload({ Data }: Payload): Uint8Array {
  return Buffer.from(Data, 'base64');
}
