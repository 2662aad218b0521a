"""Converts names to LaTeX that compiles without packages. Simple math is typeset, and no other command is executed."""

# ruff: noqa: RUF001

import re
import unicodedata

MATH = re.compile(r'(?<!\\)(\$[^$]+(?<!\\)\$)(?!\d)')
"""Matches inline math, but not the prices in '$5 or $10'. Splitting with it puts the math at the odd positions."""

CHARACTER_MACRO = (
    r'\providecommand{\dlvrchar}[2]{\ifdefined\Umathchar#1\else'
    r'\ifcsname u8:\detokenize{#1}\endcsname#1\else[U+#2]\fi\fi}%'
)
"""Typesets a character if the engine or the document supports it, and otherwise its code point."""

_SYMBOLS = dict(
    re.findall(
        r'(\S)(\w+)',
        'αalpha βbeta γgamma δdelta εvarepsilon ϵepsilon ζzeta ηeta θtheta ιiota κkappa λlambda μmu µmu νnu ξxi πpi '
        'ρrho σsigma ςvarsigma τtau υupsilon φvarphi ϕphi χchi ψpsi ωomega ΓGamma ΔDelta ∆Delta ΘTheta ΛLambda ΞXi '
        'ΠPi ΣSigma ΥUpsilon ΦPhi ΨPsi ΩOmega ×times ±pm ·cdot ÷div ≤leq ≥geq ≠neq ≈approx ∼sim ∞infty ℓell ∇nabla '
        '∂partial →rightarrow ←leftarrow ↑uparrow ↓downarrow ↔leftrightarrow ⇒Rightarrow †dagger ‡ddagger ★star '
        '∗ast ∘circ •bullet ⊕oplus ⊗otimes ∈in ∑sum √surd ✓surd ∅emptyset',
    )
)
_ESCAPES = {
    **{character: f'\\{character}' for character in '&%$#_{}'},
    **{character: f'$\\{name}$' for character, name in _SYMBOLS.items()},
    **{character: f'${character}$' for character in '<>|'},  # the default font has other glyphs in their places
    **{character: f'$^{digit}$' for digit, character in enumerate('⁰¹²³⁴⁵⁶⁷⁸⁹')},
    **{character: f'$_{digit}$' for digit, character in enumerate('₀₁₂₃₄₅₆₇₈₉')},
    **{character: rf'{{\fontencoding{{T1}}\selectfont {character}}}' for character in 'ĄąĘęĮįǪǫŲų˛ÐðÞþĐđŊŋ«»‹›„‚'},
    **{'\\': r'\textbackslash{}', '~': r'\textasciitilde{}', '^': r'\textasciicircum{}', '`': r'\`{}'},
    '\N{MINUS SIGN}': '$-$',
}
_SYMBOL = re.compile(rf'\\(?:(?:{"|".join(_SYMBOLS.values())}|le|ge|ne|to|prime)(?![a-zA-Z])|[,;%_ ])')
_STYLED = re.compile(r'\\(?:math(?:cal|rm|bf|it|sf|tt)|hat|bar|tilde|vec|sqrt|frac *@)(?: *@| +[a-zA-Z0-9])')
_ATOM = r'[a-zA-Z0-9@+\-*/=<>|()\[\].,:;!]'
_FORMULA = re.compile(rf"(?:{_ATOM}|(?:_{_ATOM}(?:\^{_ATOM})?|(?:\^{_ATOM}|')(?:_{_ATOM})?)(?![_^']))*")


def escape_latex(text: str) -> str:
    r"""Escape a name for a table cell. The result may require ``CHARACTER_MACRO``.

    >>> print(escape_latex(r'[1] λ<2 $L_{rel}$ $\x$'))
    {}[1] $\lambda$$<$2 $L_{rel}$ \$\textbackslash{}x\$
    """
    escaped = ''
    for index, part in enumerate(MATH.split(unicodedata.normalize('NFC', ' '.join(text.split())))):
        math = ''.join(f'\\{_SYMBOLS[each]} ' if each in _SYMBOLS else each for each in part)
        math = math.replace(r'\text{', r'\mathrm{')  # \text requires amsmath
        is_math = index % 2 and _is_simple_math(math[1:-1])
        escaped += math if is_math else re.sub('-(?=-)', '-{}', ''.join(map(_escape, part)))
    return '{}' * escaped.startswith(('[', '*')) + escaped  # the previous row's \\ would take these as arguments


def _escape(character: str) -> str:
    if character in _ESCAPES or ' ' <= character <= '~' or 'À' <= character <= 'ÿ':
        return _ESCAPES.get(character, character)
    return rf'\dlvrchar{{{character}}}{{{ord(character):04X}}}' if character.isprintable() else ''


def _is_simple_math(source: str) -> bool:
    """Return True if math has only known commands and valid scripts. Each valid part is reduced to the atom ``@``."""

    def is_flat(part: str) -> bool:
        is_bare_script = re.search(r'[_^] *\\(?!math)', part)  # accents and roots need braces there
        return not is_bare_script and _FORMULA.fullmatch(_STYLED.sub('@', part).replace(' ', '')) is not None

    # Spaces and composed symbols are not valid as arguments without braces.
    if re.search(r'@|(?:[_^]|\\(?:math\w+|hat|bar|tilde|vec|sqrt)) *\\(?:[,;_ ]|neq?)', source):
        return False
    source = _SYMBOL.sub(' x', source)
    while (group := re.search(r'\{([^{}]*)\}', source)) and is_flat(group[1]):
        source = source.replace(group[0], '@')
    return is_flat(source)
