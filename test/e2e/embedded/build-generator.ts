// Generates valid Dockerfiles for the context of build-scenarios.ts. Few names are used, so that the instructions affect each other.
import * as fc from 'fast-check';

/** A script that runs in the context, or flags for the next build. */
interface InputChange {
  readonly script?: string;
  readonly flags?: readonly string[];
}

const oneOf = (...values: string[]) => fc.constantFrom(...values);
const text = (parts: TemplateStringsArray, ...holes: Array<fc.Arbitrary<string>>) =>
  fc.tuple(...holes).map((values) => String.raw({ raw: parts }, ...values));

const name = oneOf('A', 'B', 'C');
const value = fc.oneof(
  oneOf('1', 'x.y.z', '"two words"', '""'),
  text`$${name}`,
  text`\${${name}${oneOf(':-d', '-d', ':+p', '%.*', '##*.')}}`,
);
const user = oneOf('root', 'nobody', '12', '12:34', 'nobody:audio');
const directory = oneOf('/app', '/app/sub', 'relative', '/tmp', '/srv/deep/er');
const flags = text`${oneOf('', '--link')} ${fc.oneof(oneOf(''), text`--chown=${user}`)} ${oneOf('', '', '--chmod=755', '--chmod=2775')}`;
const source = oneOf('a', 'dir', 'dir/*[bf]', '*.txt', 'file-link', 'dir-link', 'pages', 'tree a', 'none* a');
const command = oneOf('["echo", "exec"]', 'echo $A $B');
/** Any user can create a file in /seen, and each step takes the next name. */
const RECORD =
  'n=$(ls /seen | wc -l); (id; pwd; echo "$A,$B,$C"; find /m -type f | sort | xargs -r cat) > /seen/$n; true';

function stage(index: number, from: fc.Arbitrary<string>): fc.Arbitrary<string> {
  const earlier = fc.nat(index - 1).map((other) => `stage${other}`);
  const mount = fc.oneof(
    oneOf('', '--mount=type=tmpfs,target=/m'),
    text`--mount=target=/m,source=${oneOf('a', 'dir', 'tree,rw', 'file-link')}`,
    text`--mount=target=/m,source=/seen,from=${earlier}`,
  );
  const instruction = fc.oneof(
    fc.oneof(text`ARG ${name}`, text`ARG ${name}=${value}`),
    text`ENV ${name}=${value} ${name}=${value}`,
    text`USER ${user}`,
    text`WORKDIR ${directory}`,
    { weight: 2, arbitrary: text`${oneOf('COPY', 'ADD')} ${flags} ${source} ${directory}/` },
    text`COPY ${flags} --from=${earlier} ${oneOf('/seen', '/tmp', '/etc/passwd')} ${directory}/`,
    mount.map((flag) => `RUN ${flag} ${RECORD}`),
    fc.oneof(
      text`LABEL ${name}=${value}`,
      text`${oneOf('CMD', 'ENTRYPOINT')} ${command}`,
      text`HEALTHCHECK ${oneOf('', '--retries=2', '--interval=5s')} CMD ${command}`,
      text`EXPOSE ${oneOf('80', '53/udp')}`,
    ),
  );
  const body = fc.array(instruction, { minLength: 6, maxLength: 10 });
  return fc.tuple(from, body).map(([base, lines]) => [`FROM ${base} AS stage${index}`, ...lines].join('\n'));
}

const change = fc.oneof<Array<fc.Arbitrary<InputChange>>>(
  oneOf('echo changed > a', 'chmod 644 a', 'echo new > dir/sub/new', 'rm dir/sub/g', 'ln -sf b.txt file-link').map(
    (script) => ({ script }),
  ),
  name.map((each) => ({ flags: [`--build-arg=${each}=given.value`] })),
);

interface GeneratedBuild {
  readonly dockerfile: string;
  readonly change: InputChange;
}

/** Returns a Dockerfile, and a change of one input. The last step reads every input, so the change always matters. */
export async function generateBuild(seed: number): Promise<GeneratedBuild> {
  const dockerfile = text`ARG ${name}=global
FROM busybox AS stage0
RUN mkdir -m 777 /seen
${stage(1, oneOf('stage0'))}
${stage(2, oneOf('stage0', 'stage1'))}
${stage(3, oneOf('stage1', 'stage2'))}
FROM stage3 AS inputs
USER root
ARG A B C
RUN --mount=target=/m mkdir /inputs && cp -a /m/a /m/dir /m/file-link /inputs && echo "$A,$B,$C" > /inputs/arguments
FROM stage3
COPY --from=inputs /inputs /inputs`;
  const [sample] = await fc.sample<GeneratedBuild>(fc.record({ dockerfile, change }), {
    seed,
    numRuns: 1,
    plugins: [fc.unbiased()],
  });
  if (sample === undefined) throw new Error('no Dockerfile was generated');
  return sample;
}
