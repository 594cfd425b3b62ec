// The types that the site's scripts share. Package names, here and in the scripts, refer to packages/package.json.
export type ParsedElement = import('node-html-parser').HTMLElement;
export type Slugs = import('github-slugger').default;

export interface Page {
  url: string;
  /** Markdown if the page has a `source`, and HTML otherwise. */
  content: string;
  source?: string;
  /** The URL that the sidebar marks as current. The default is `url`. */
  parent?: string;
  /** Whether the page shows a source file or a directory. The search omits such pages. */
  isSource?: boolean;
}

export interface CopiedFile {
  path: string;
  url: string;
}

/** What one repository path adds to the site, and the paths that it links to. */
export interface PathContents {
  page?: Page;
  file?: CopiedFile;
  targets?: string[];
}

export interface Article {
  title: string;
  html: string;
  contents: { id: string; title: string; isNested: boolean }[];
}

export interface Link {
  title: string;
  url: string;
}

export interface SidebarSection {
  title: string;
  url?: string;
  links?: Link[];
  groups?: { title: string; links: Link[]; urls: string[] }[];
}

export interface Library extends Link {
  language: string;
  /** The command that prints the library's `Api` as JSON. */
  reader: string[];
  /** The folder of the examples, unless the reader supplies them. */
  examples?: string;
  note: string;
}

export interface Api {
  functions: ApiItem[];
  types: ApiItem[];
}

export interface ApiItem {
  name: string;
  doc: string;
  signatures: string[];
  examples?: string[];
  methods?: ApiItem[];
  fields?: ApiField[];
}

export interface ApiField {
  name: string;
  doc: string;
  type: string;
  isOptional?: boolean;
}

export interface SearchEntry {
  url: string;
  names: string[];
  place: string;
  text: string;
  weight: number;
}

export type Search = (query: string) => SearchEntry[];

declare global {
  const MiniSearch: typeof import('minisearch').default;

  interface Window {
    searchEntries: SearchEntry[];
    createSearch: (entries: SearchEntry[]) => Promise<Search>;
  }
}
