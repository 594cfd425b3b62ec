// Logic decides by codes and fields, so that a message can be reworded. This finds code that looks into one.
import { join, relative } from 'node:path';
import type { Node, SourceFile } from 'typescript/ast';
import { SyntaxKind } from 'typescript/ast';
import { API } from 'typescript/sync';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { SENTENCE_READERS } from './rules.ts';

const test = suite('tidy sentences');

/** Names under which this project keeps text for people. */
const PROSE_NAME = /(message|reason|problem|why|refusal|failure|said|sentence|advice|remedy|error\))!?$/i;
const TWO_WORDS = /[a-z]{2,}:? [a-z]{2,}/i;
const SEARCHES =
  /^(includes|startsWith|endsWith|indexOf|lastIndexOf|match|matchAll|search|replace|replaceAll|split)$/;
const LITERALS: ReadonlySet<SyntaxKind> = new Set([
  SyntaxKind.StringLiteral,
  SyntaxKind.NoSubstitutionTemplateLiteral,
  SyntaxKind.TemplateExpression,
  SyntaxKind.RegularExpressionLiteral,
]);

/** The parts of a node that this file looks at. */
type Parts = Node &
  Record<'expression' | 'name' | 'left' | 'right' | 'operatorToken', Parts> & { arguments: Parts[] };

function readsSentence(node: Parts, file: SourceFile): boolean {
  const textOf = (part: Node | undefined): string =>
    part ? file.text.slice(part.getStart(file), part.end) : '';
  const isProse = (part: Node | undefined): boolean => PROSE_NAME.test(textOf(part));
  const hasWords = (part: Node | undefined): boolean => {
    if (part === undefined) return false;
    if (LITERALS.has(part.kind)) return TWO_WORDS.test(textOf(part));
    if (!/^[A-Z_]+$/.test(textOf(part))) return false;
    return TWO_WORDS.test(new RegExp(`const ${textOf(part)} =\\s*(['"\`/].*)`).exec(file.text)?.[1] ?? '');
  };
  if (node.kind === SyntaxKind.BinaryExpression) {
    if (!/^[!=]==$/.test(textOf(node.operatorToken))) return false;
    // A shared constant survives a rewording, and the compiler checks the words of a union.
    return (
      /(message|problem|why)$/i.test(textOf(node.left)) &&
      LITERALS.has(node.right.kind) &&
      hasWords(node.right)
    );
  }
  if (node.kind !== SyntaxKind.CallExpression || node.expression.kind !== SyntaxKind.PropertyAccessExpression)
    return false;
  const { expression: receiver, name } = node.expression;
  const [argument] = node.arguments;
  if (SEARCHES.test(textOf(name))) return isProse(receiver) || hasWords(argument);
  return /^(test|exec)$/.test(textOf(name)) && (isProse(argument) || hasWords(receiver));
}

function findingsIn(file: SourceFile, path: string): string[] {
  const lines = file.text.split('\n');
  const found = new Set<string>();
  const visit = (node: Node): void => {
    if (readsSentence(node as Parts, file)) {
      const line = file.text.slice(0, node.getStart(file)).split('\n').length;
      found.add(`${path}:${line}: ${lines[line - 1]!.trim()}`);
    }
    node.forEachChild(visit);
  };
  visit(file);
  return [...found];
}

function allFindings(): string[] {
  const api = new API({ cwd: process.cwd() });
  try {
    const openProjects = ['.', 'src/page'].map((folder) => join(process.cwd(), folder, 'tsconfig.json'));
    const found = api
      .createSnapshot({ openProjects })
      .getProjects()
      .flatMap(({ program }) => {
        const paths = program.getSourceFileNames().filter((path) => path.startsWith(`${process.cwd()}/src/`));
        return paths.flatMap((path) => findingsIn(program.getSourceFile(path)!, relative('src', path)));
      });
    return [...new Set(found)];
  } finally {
    api.close();
  }
}

test('no logic reads the wording of a message, except where the rules say why', () => {
  const findings = allFindings();
  const isOf = (finding: string, { file, code = '' }: (typeof SENTENCE_READERS)[number]): boolean =>
    finding.startsWith(`${file}:`) && finding.includes(code);
  const unexplained = findings.filter((finding) => !SENTENCE_READERS.some((reader) => isOf(finding, reader)));
  assert.is(unexplained.join('\n'), '', 'give the error a code or a field, and decide by that');
  const unused = SENTENCE_READERS.filter((reader) => !findings.some((finding) => isOf(finding, reader)));
  assert.equal(unused, [], 'these exceptions are not needed any more');
});

test.run();
