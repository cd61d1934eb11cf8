package measure

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Products returns deterministic product descriptions, each the last size bytes of a JSON object. They compress about as well as real event
// data.
func Products(count, size int) []string {
	random, words := rand.New(rand.NewPCG(1, 2)), strings.Fields(vocabulary)
	word := func() string { return words[random.IntN(len(words))] }
	products := make([]string, count)
	for i := range products {
		product := fmt.Sprintf(`"sku":"%08d-%03d","name":"%s %s","price":{"amount":%d,"currency":"EUR"},"description":"`,
			random.IntN(1e8), random.IntN(1000), word(), word(), 100+random.IntN(20_000))
		products[i] = product + describe(word, size-len(product)-len(`"}`)) + `"}`
	}
	return products
}

const vocabulary = "a and for from in of on or the to with without your all any one two three small large light dark soft firm plain round flat deep " +
	"white black grey blue green red yellow brown natural steel glass oak birch wool cotton linen paper leather cork clay enamel rubber " +
	"lamp chair table shelf mug bowl plate spoon knife basket box bag blanket pillow towel apron clock mirror frame candle vase rug hook " +
	"kitchen office garden bathroom bedroom hall desk wall floor window door dishwasher oven machine hand water heat cold dry clean wash " +
	"made washed woven turned painted glued folded packed delivered safe easy quick strong durable recycled handmade adjustable stackable " +
	"height width depth weight colour size set pair piece lid handle cable bulb battery screw cover warranty year month day"

// describe returns size bytes of text.
func describe(word func() string, size int) string {
	text := ""
	for len(text) < size {
		text += word() + " "
	}
	return text[:max(size, 0)]
}
