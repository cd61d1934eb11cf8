package sheet

import "strings"

// totalWords name a total or a subtotal, as people and spreadsheet programs write them.
var totalWords = phrases(
	"total, totals, subtotal, subtotals, sub-total, sub-totals, sub total, grand total, grand totals, overall total, total result, grand sum, sum, total sum", // English
	"summe, gesamt, gesamtsumme, gesamtergebnis, zwischensumme, zwischenergebnis, teilergebnis, endsumme, insgesamt, gesamtbetrag",                            // German
	"somme, sous-total, sous total, total général, total global, total partiel",                                                                               // French
	"suma, suma total, total general, total parcial",                                                                                                          // Spanish, Romanian
	"totale, subtotale, sub-totale, totale complessivo, totale generale, totale parziale",                                                                     // Italian
	"total geral, soma total",                                    // Portuguese
	"totaal, subtotaal, sub-totaal, eindtotaal, totaal generaal", // Dutch
	"razem, łącznie, ogółem, suma końcowa, suma całkowita, suma częściowa, suma pośrednia, suma ogółem",  // Polish
	"summa, delsumma, totalt, totalsumma, slutsumma",                                                     // Swedish
	"i alt, ialt, hovedtotal, totalsum, delsum, delsammentælling, sammenlagt, til sammen",                // Danish, Norwegian
	"yhteensä, välisumma, loppusumma, kokonaissumma, kaikki yhteensä",                                    // Finnish
	"celkem, součet, mezisoučet, celkový součet, celkem za vše, spolu, súčet, medzisúčet, celkový súčet", // Czech, Slovak
	"összesen, részösszeg, végösszeg, mindösszesen",                                                      // Hungarian
	"итого, всего, итог, подытог, общий итог, промежуточный итог, всього, усього, разом, підсумок, загальний підсумок", // Russian, Ukrainian
	"toplam, ara toplam, alt toplam, genel toplam",                      // Turkish
	"σύνολο, γενικό σύνολο, μερικό σύνολο",                              // Greek
	"合計, 小計, 総計, 総合計, 合计, 小计, 总计, 共计, 总和, 總計, 總和, 합계, 소계, 총계, 총합계, 부분합", // Japanese, Chinese, Korean
)

// groupWords name a total only together with the group that it belongs to, such as "Anna Ergebnis".
var groupWords = phrases("result, ergebnis, résultat, resultado, risultato, resultaat, wynik, resultat, tulos, sonuç, 集計, 計, 汇总, 彙總, 匯總, 요약")

func phrases(lists ...string) map[string]bool {
	all := map[string]bool{}
	for _, list := range lists {
		for phrase := range strings.SplitSeq(list, ", ") {
			all[phrase] = true
		}
	}
	return all
}

// isTotal reports whether a cell is the label of a total, optionally with a year and a currency.
func isTotal(cell string) bool {
	text := strings.TrimRight(oneLine(cell), ":. ")
	if totalWords[strings.ToLower(text)] {
		return true
	}
	lastSpace := strings.LastIndexByte(text, ' ')
	if lastSpace < 0 {
		return false
	}
	lastWord := strings.Trim(text[lastSpace:], " ()")
	isYear := len(lastWord) == 4 && areDigits(lastWord)
	return (isCurrency(lastWord) || isYear) && totalWords[strings.ToLower(strings.TrimRight(text[:lastSpace], ": "))]
}

// isTotalOf reports whether a cell names the total of a group: "Anna Total" or "Total Anna" below rows with Anna.
func isTotalOf(group, cell string) bool {
	text := strings.ToLower(oneLine(cell))
	group = strings.ToLower(oneLine(group))
	if group == "" {
		return false
	}
	word, found := strings.CutPrefix(text, group)
	if !found {
		word, found = strings.CutSuffix(text, group)
	}
	word = strings.Trim(word, " :")
	return found && (totalWords[word] || groupWords[word])
}
